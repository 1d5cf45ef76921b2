# Starts containerd and Docker, and builds images without a registry.

export DOCKER_BUILDKIT=1

start_containerd() {
	mkdir -p "$WORK/cni"
	cat >"$WORK/containerd.toml" <<-END
		version = 2
		root = "$WORK/containerd"
		state = "/run/containerd"
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.zfs"]
		[grpc]
		address = "$CONTAINERD_ADDRESS"
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		restrict_oom_score_adj = true
		disable_apparmor = true
		[plugins."io.containerd.grpc.v1.cri".cni]
		bin_dir = "$ENGINES/debs/usr/lib/cni"
		conf_dir = "$WORK/cni"
	END
	daemon containerd --config "$WORK/containerd.toml"
	eventually 60 ctr --address "$CONTAINERD_ADDRESS" version
}

# start_docker starts Docker with Compose, and with a stand-in for the image debian:stable-slim.
start_docker() {
	start_containerd
	mkdir -p "$HOME/.docker/cli-plugins"
	ln -s "$(find "$ENGINES/conda" -name docker-compose -type f -print -quit)" "$HOME/.docker/cli-plugins/"
	echo '{}' >"$WORK/daemon.json"
	daemon dockerd --config-file "$WORK/daemon.json" --host "$DOCKER_HOST" --containerd "$CONTAINERD_ADDRESS" \
		--data-root "$WORK/docker" --cgroup-parent /docker --oom-score-adjust 0 --storage-driver overlay2
	DOCKERD=$!
	eventually 90 docker info
	docker import -c 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' "$ENGINES/debian.tar" debian:stable-slim
}

# golang_image TREE prints the name of the image in which that tree's Dockerfile compiles.
golang_image() {
	grep -o 'golang:[0-9.]*' "$1/Dockerfile"
}

# build_image TAG [TREE BINARY] builds the unchanged Dockerfile. To save minutes, its `go build` only copies the binary,
# and its `go run` prints the licence texts that were collected outside the sandbox.
build_image() {
	local tree=${2:-$TREE} context=$WORK/golang
	mkdir -p "$context"
	cp "${3:-$BINARY}" "$context/prebuilt"
	cp "$ENGINES/LICENSES.txt" "$context"
	install /dev/stdin "$context/go" <<-'END'
		#!/bin/sh
		[ "$1" != build ] || cp /usr/local/bin/prebuilt /amqpd
		[ "$1" != run ] || cat /collected.txt
	END
	cat >"$context/Dockerfile" <<-END
		FROM debian:stable-slim
		COPY go prebuilt /usr/local/bin/
		COPY LICENSES.txt /collected.txt
	END
	docker build -q -t "$(golang_image "$tree")" "$context"
	docker build -t "$1" "$tree"
}

# start_node OPTION… amqpd ARGUMENT… starts the container mq, and waits until its node serves clients.
start_node() {
	docker run -d --name mq "$@"
	eventually 60 docker exec mq rabbitmq-diagnostics -q check_running
}

# remove_node stops that container cleanly, and removes it.
remove_node() {
	docker stop mq
	prints '^0$' docker inspect -f '{{.State.ExitCode}}' mq
	docker rm -v mq
}
