# Allows a container only if its mounts are the layers of one image, in reverse order.
# Exercises data lookups, comprehensions and `every`.
package image_layers

default decision := {"allowed": false}

same_layers(layers) if {
	n := count(layers)
	count(input.mounts) == n
	every i, mount in input.mounts {
		layers[(n - i) - 1] == data.mounted[mount]
	}
}

decision := {"allowed": true, "images": matching, "target": input.target} if {
	not data.running[input.box]
	matching := [image | some image in data.images; same_layers(image.layers)]
	count(matching) > 0
}
