# The settings of this node. `amqpd help serve` lists all settings, and `amqpd config` prints their values.
data-dir: /var/lib/amqpd
