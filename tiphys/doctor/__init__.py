"""The checks of `tiphys doctor`, which `tiphys install` also runs first."""
