package rabbitconf

import (
	"amqpd/internal/rabbitmq"
	"amqpd/internal/rabbitmq/rabbitenv"
)

// Environment holds environment variables by name. It is nil for a node that must not depend on them.
type Environment map[string]string

// ProcessEnvironment returns the variables of this process.
func ProcessEnvironment() Environment { return rabbitenv.Environment() }

func (env Environment) get(name string) string { return env[name] }

func (env Environment) lookup(name string) (string, bool) {
	value, set := env[name]
	return value, set
}

// Read returns the keys that RabbitMQ's files, its variables and its cookie set. If path is "", no configuration
// file is read. See rabbitFiles for the arguments.
func (env Environment) Read(path, usual string, asked bool) (c rabbitmq.Conf, err error) {
	variables := rabbitenv.Lookup(env.get)
	if path != "" {
		if c, variables, err = env.rabbitFiles(path, usual, asked); err != nil {
			return nil, err
		}
	}
	if c, err = env.withVariables(c, variables); err != nil {
		return nil, err
	}
	for _, name := range []string{suffixVariable, serviceVariable} {
		if env[name] != "" {
			c = append(c, rabbitmq.Entry{Key: name, Value: env[name], Place: name})
		}
	}
	return c.With(env.cookieFile(c)), nil
}
