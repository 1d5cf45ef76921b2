package rabbitconf

import (
	"cmp"
	"strings"

	"amqpd/internal/auth"
	"amqpd/internal/rabbitmq"
)

// ValidatorKey is the RabbitMQ key that selects the password validator module.
const ValidatorKey = "credential_validator.validation_backend"

// Validators lists the RabbitMQ validator modules that amqpd implements.
var Validators = []string{
	"rabbit_credential_validator_accept_everything", "rabbit_credential_validator_min_password_length", "rabbit_credential_validator_password_regexp",
}

// ValidatedBy reads an option of a RabbitMQ validator, if that validator is selected.
func ValidatedBy(validator, option, def string) func([]rabbitmq.Entry) (string, bool) {
	return func(found []rabbitmq.Entry) (string, bool) {
		return cmp.Or(ValueOf(found, option), def), ValueOf(found, ValidatorKey) == "rabbit_credential_validator_"+validator
	}
}

// QueueTypeOf converts a queue type from its rabbitmq.conf name or its Erlang module name.
func QueueTypeOf(text string) string {
	return strings.TrimSuffix(strings.TrimPrefix(text, "rabbit_"), "_queue")
}

// MechanismKeys are the keys that decide which SASL mechanisms RabbitMQ offers.
const MechanismKeys = "auth_mechanisms.$name ssl_options.cacertfile " + PluginsKey + " " + rabbitmq.PluginKey + certificatePlugin

// certificatePlugin is the RabbitMQ plugin that provides the EXTERNAL mechanism.
const certificatePlugin = "rabbitmq_auth_mechanism_ssl"

// MechanismsOf lists the configured RabbitMQ mechanisms that amqpd supports. As in RabbitMQ,
// certificate logins work only if EXTERNAL is listed and its plugin is enabled.
func MechanismsOf(found []rabbitmq.Entry) (string, bool) {
	listed := rabbitmq.Conf(found).Find([]string{"auth_mechanisms.$name"})
	if len(listed) == 0 {
		return strings.Join(append(auth.MechanismNames(false), auth.Anonymous), ","), ValueOf(found, ".cacertfile") != ""
	}
	var names []string
	for _, e := range listed {
		if _, lacks := e.NotHere(); !lacks && (e.Value != "EXTERNAL" || PluginEnabled(found, certificatePlugin)) {
			names = append(names, e.Value)
		}
	}
	return strings.Join(names, ","), true
}
