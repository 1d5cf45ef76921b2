#!/bin/bash
# buildah.sh builds the Debian variant of the Dockerfile with buildah, and runs the image's scenarios on the result.
# It needs root and debootstrap, but no engine or registry: the base images are made here.
#   $DEBIAN_ROOT  the output of an earlier debootstrap, to save time
set -euo pipefail
cd "$(dirname "$0")/../../.."
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
buildah() { command buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs "$@"; }

[ -n "${DEBIAN_ROOT:-}" ] || debootstrap --variant=minbase bookworm "$work/debian"
base=$(buildah from scratch)
buildah add -q "$base" "${DEBIAN_ROOT:-$work/debian}" /
buildah commit -q "$base" docker.io/library/debian:stable-slim
# The toolchain and its caches are mounted, so nothing is downloaded, and a second run compiles little.
buildah config --env PATH=/usr/local/go/bin:/usr/bin:/bin --env GOMODCACHE=/modules --env GOCACHE=/cache --env GOFLAGS=-pgo=off "$base"
buildah commit -q --rm "$base" "docker.io/library/$(grep -o 'golang:[0-9.]*' Dockerfile)"
go mod download
buildah bud --isolation chroot --pull-never --format docker -t amqpd \
	-v "$(go env GOROOT):/usr/local/go:ro" -v "$(go env GOMODCACHE):/modules" -v "$(go env GOCACHE):/cache" .

IMAGE_ROOT=$(buildah mount "$(buildah from --pull-never amqpd)")
IMAGE_VARIABLES=$(buildah inspect --type image --format '{{range .Docker.Config.Env}}{{println .}}{{end}}' amqpd)
export IMAGE_ROOT IMAGE_VARIABLES AMQPD_BINARY=$IMAGE_ROOT/usr/bin/amqpd
go test -count=1 -v -timeout 30m -run 'TestImage|TestPackaged|TestChart_Pods' ./test/operations/containers
