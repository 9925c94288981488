apiVersion: v2
name: backup-hook
description: Backs up a cluster before each upgrade. Copy the template into your own chart.
version: 1.0.0
