package exchange

import (
	"errors"

	"amqpd/amqp"
)

// ErrNoExchange is returned by Route and Bind, wrapped with the name, if an exchange does not exist.
// The error for clients is [NoExchange].
var ErrNoExchange = errors.New("no such exchange")

// describe formats an exchange's name for error texts.
func describe(name, vhost string) string {
	return "exchange '" + name + "' in vhost '" + vhost + "'"
}

// NoExchange returns the 404 for an exchange that does not exist.
func NoExchange(id amqp.MethodID, name, vhost string) *amqp.Error {
	return amqp.NotFound(id, "no %s", describe(name, vhost))
}

// OnDefault returns the 403 for declaring, deleting, binding or unbinding the default exchange
// (amqp-behaviour §3.2-§3.4).
func OnDefault(id amqp.MethodID) *amqp.Error {
	return amqp.AccessRefused(id, "operation not permitted on the default exchange")
}

// ReservedName returns the 403 for creating an exchange whose name is [Reserved].
func ReservedName(name string) *amqp.Error {
	return amqp.AccessRefused(amqp.MethodExchangeDeclare,
		"exchange name '%s' contains reserved prefix 'amq.*'", name)
}

// SystemExchange returns the 403 for deleting an exchange whose name is [Reserved], whether or not it
// exists.
func SystemExchange(name, vhost string) *amqp.Error {
	return amqp.AccessRefused(amqp.MethodExchangeDelete,
		"deletion of system %s not allowed", describe(name, vhost))
}

// InUse returns the 406 for exchange.delete with if-unused on an exchange that is the source of a
// binding.
func InUse(name, vhost string) *amqp.Error {
	return amqp.PreconditionFailed(amqp.MethodExchangeDelete, "%s in use", describe(name, vhost)).Because(amqp.CauseCondition)
}

// UnknownType returns the 503 for an unknown exchange type. It closes the connection.
func UnknownType(name string) *amqp.Error {
	return amqp.CommandInvalid(amqp.MethodExchangeDeclare, "unknown exchange type '%s'", name)
}

// errArgument returns a 406 for a bad argument of exchange.declare.
func errArgument(format string, args ...any) *amqp.Error {
	return amqp.PreconditionFailed(amqp.MethodExchangeDeclare, format, args...)
}

// errSenderType returns the 406 for a CC or BCC header that is not an array.
func errSenderType(header string, kind byte) *amqp.Error {
	return amqp.PreconditionFailed(amqp.MethodBasicPublish,
		`invalid message: {unacceptable_type_in_header,"%s",%s}`, header, amqp.TypeName(kind))
}

// orNil converts err to an error, mapping a nil pointer to a nil interface.
func orNil(err *amqp.Error) error {
	if err == nil {
		return nil
	}
	return err
}
