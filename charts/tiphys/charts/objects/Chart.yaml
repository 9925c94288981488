# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v2
name: objects
type: library
version: "0.11.0"
