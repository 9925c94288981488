backup:
  cluster: shop
  image: registry.invalid/tiphys/step:0.11.0
  keepDays: 14
  # If the cluster is in another namespace than the release, set both.
  namespace: ""
  serviceAccount: tiphys-calls
