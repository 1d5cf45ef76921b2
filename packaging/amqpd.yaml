# The settings of this node. `amqpd --help` lists all settings, and `amqpd config --config
# /etc/amqpd/amqpd.yaml` prints their effective values.
data-dir: /var/lib/amqpd
