site_name: Tiphys
site_description: MySQL runbooks for Argo
site_dir: build/site
strict: true

# The pages also render on GitHub, so they use no syntax of MkDocs.
markdown_extensions:
  - pymdownx.highlight:
      default_lang: sh
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # The same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

theme:
  name: material
  font: false # Web fonts would be loaded from another host.
  features:
    - content.code.copy
    - navigation.footer
    - navigation.tabs
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to light mode}

extra_css: [site/extra.css]
hooks: [docs/site/hooks.py]
exclude_docs: |
  *.py
  __pycache__/
not_in_nav: |
  repository/*
  runbooks/*

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# docs/README.md lists the same pages for readers on GitHub.
nav:
  - Start:
      - Overview: README.md
      - quickstart.md
      - local-platform.md
      - concepts.md
      - production-checklist.md
  - Install:
      - install.md
      - helm.md
      - platforms.md
      - s3.md
      - backup-volume.md
      - shared-bucket.md
      - tls.md
      - upgrade.md
  - Move in:
      - import.md
      - migrate-in.md
  - Back up:
      - backups.md
      - physical-backups.md
      - binlogs.md
      - verify.md
      - prune.md
      - mirror.md
      - standby.md
  - Incidents:
      - which-recovery.md
      - application-hangs.md
      - cluster-down.md
      - purge-binlogs.md
      - rebuild-member.md
      - incident-report.md
      - advice.md
      - troubleshooting.md
  - Recover:
      - undo-transaction.md
      - recover-table.md
      - restore.md
      - point-in-time.md
      - disaster-recovery.md
      - restore-reference.md
  - Operate:
      - operations.md
      - safety.md
      - access.md
      - deploy.md
      - create-database.md
      - copies.md
      - credentials.md
      - resources.md
      - switch-primary.md
      - upgrade-mysql.md
  - Monitor:
      - check-cluster.md
      - fleet.md
      - compare-members.md
      - join-guard.md
      - notifications.md
  - Automate:
      - pipelines.md
      - argo-ui.md
      - webhook.md
      - alerts.md
  - Drill:
      - failover-drill.md
      - reports.md
  - Reference:
      - runbooks.md
      - Command reference: cli.md
      - settings.md
      - metrics.md
      - log-events.md
      - RBAC: rights.md
      - formats.md
      - replay-rules.md
      - tested-with.md
      - end-to-end.md
      - benchmarks.md
  - Develop:
      - architecture.md
      - python-api.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
