"""An InnoDB Cluster, and all knowledge of Oracle's operator.

From the bottom up: `model` says what a cluster is, `locks` who may change it, `state` reads it, `health` judges what
was read, and `operations` changes it.
"""
