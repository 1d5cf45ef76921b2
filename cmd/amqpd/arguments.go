package main

import (
	"os"
	"slices"
	"strings"
	"unsafe"

	"amqpd/internal/config"
	"amqpd/internal/plumbing/passwords"
)

// givenArguments is os.Args as the user gave it. os.Args itself has lost its secrets.
var givenArguments []string

// passwordCommands are the commands of rabbitmqctl that take a password as an argument.
var passwordCommands = []string{"add_user", "authenticate_user", "change_password", "hash_password"}

// hideArguments overwrites the secrets in the process's arguments, which every user of the machine can read with ps. The
// strings of os.Args point into the memory from which the kernel answers ps, so they are changed in place.
func hideArguments() {
	var words [][]byte
	for _, word := range os.Args {
		givenArguments = append(givenArguments, strings.Clone(word))
		words = append(words, unsafe.Slice(unsafe.StringData(word), len(word)))
	}
	overwriteSecrets(words[1:])
}

// overwriteSecrets replaces each byte of the secrets in a command line with x. It runs before the command line is parsed, so
// that an invalid one is covered too, and in doubt it hides too much.
func overwriteSecrets(words [][]byte) {
	var afterSecretOption, afterPasswordCommand bool
	for _, word := range words {
		name, value, hasValue := strings.Cut(string(word), "=")
		isSecret := isSecretOption(name)
		switch {
		case afterSecretOption, afterPasswordCommand:
			copy(word, strings.Repeat("x", len(word)))
		case isSecret && hasValue:
			copy(word[len(name)+1:], strings.Repeat("x", len(value)))
		default:
			passwords.Overwrite(word)
		}
		afterSecretOption = isSecret && !hasValue
		afterPasswordCommand = afterPasswordCommand || slices.Contains(passwordCommands, name)
	}
}

// isSecretOption reports whether a word names an option whose value is a secret. Erlang's options, which rabbitmq-server
// takes, look like -setcookie VALUE or -rabbit default_pass VALUE. The --header of a shovel usually holds a token.
func isSecretOption(word string) bool {
	key, isFlag := strings.CutPrefix(word, "--")
	return (isFlag && (key == "header" || config.IsSecret(key))) || (strings.ContainsAny(word, "-_") && passwords.IsName(word))
}
