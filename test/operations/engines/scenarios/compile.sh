# Builds the image with its real compile step. The stand-in for the image golang has this machine's Go, and a copy of
# the modules in go.mod, from which `go mod download` fetches them. Nothing is cached, so this takes minutes.
start_docker
mkdir golang
cp -RL "$TOOLCHAIN" golang/go
GOMODCACHE=$WORK/modules GOPROXY=file://$MODULES/cache/download GOFLAGS='' GOTOOLCHAIN=local golang/go/bin/go -C "$TREE" mod download
mv modules/cache/download golang/modules
cat >golang/Dockerfile <<-'END'
	FROM debian:stable-slim
	COPY go /usr/local/go
	COPY modules /modules
	ENV PATH=/usr/local/go/bin:$PATH GOPROXY=file:///modules GOTOOLCHAIN=local
END
docker build -q -t "$(golang_image "$TREE")" golang
began=$SECONDS
docker build --network none -t amqpd "$TREE"
say "the image is built after $((SECONDS - began)) s"

start_node -p 5672:5672 -v amqpd:/var/lib/rabbitmq amqpd
docker exec mq grep -q github.com/hashicorp/raft /usr/share/amqpd/LICENSES.txt
start_ledger amqp://guest:guest@10.200.0.1:5672/
step "a restart" docker restart mq
check_ledger amqp://guest:guest@10.200.0.1:5672/
