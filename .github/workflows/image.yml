# Builds both variants of the image and starts a node in each. The image is not published.
name: image
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
permissions:
  contents: read
jobs:
  image:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        variant: [debian, alpine]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: docker build --build-arg VARIANT=${{ matrix.variant }} -t amqpd .
      - run: docker run -d --name node amqpd
      - run: timeout 60 sh -c 'until docker exec node rabbitmq-diagnostics -q check_running; do sleep 1; done'
      - run: docker exec node test -s /usr/share/amqpd/LICENSES.txt
      - if: failure()
        run: docker logs node
