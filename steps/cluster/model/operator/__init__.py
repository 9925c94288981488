"""The objects that Oracle's operator creates: their names, images, volumes and resources."""
