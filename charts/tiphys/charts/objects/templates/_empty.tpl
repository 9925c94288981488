{{/* `helm lint --strict --with-subcharts` of Helm 4 fails for a chart without this folder. */}}
