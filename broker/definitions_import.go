package broker

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"amqpd/broker/auth"
	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/textfile"
)

// ImportOptions say what of a definitions file is taken.
type ImportOptions struct {
	// PerVhost puts everything into Vhost, which must be there, and passes over
	// users, permissions and global parameters.
	PerVhost bool
	Vhost    string
}

// Import reads RabbitMQ's definitions and adds what they say; it removes
// nothing (management-api §13.2). The whole file is checked first: with an
// error of package meta nothing has changed. When it returns nil everything is
// in force and durable.
func (b *Broker) Import(who Actor, r io.Reader, o ImportOptions) error {
	t := b.borrow()
	defer b.giveBack(t)
	t.who = who
	_, err := b.importFrom(t, r, o)
	return err
}

// importFrom carries out the commands of definitions and waits for the log once.
func (b *Broker) importFrom(t *batch, r io.Reader, o ImportOptions) (changes int, err error) {
	commands, err := b.readDefinitions(r, o)
	if err != nil {
		return 0, err
	}
	for some := range slices.Chunk(commands, atOnce) {
		if err := b.merge(t, some); err != nil {
			return 0, err
		}
	}
	b.awaitDurable(b.store.End())
	return len(commands), nil
}

// merge adds definitions to those that are there, in as many steps as the cluster's log
// needs, and does not wait for this node's.
func (b *Broker) merge(t *batch, commands []meta.Command) error {
	todo, err := b.propose(t, meta.Merge{Commands: commands}, nil)
	if half := len(commands) / 2; half > 0 && errors.Is(err, cluster.ErrTooLarge) {
		if err := b.merge(t, commands[:half]); err != nil {
			return err
		}
		return b.merge(t, commands[half:])
	}
	if err != nil {
		return err
	}
	todo.lsn = 0 // importFrom waits for all of them together
	b.finish(t, todo, nil)
	t.publishLetters()
	return nil
}

// readDefinitions gives the commands of definitions, and logs what of them has no
// effect here.
func (b *Broker) readDefinitions(r io.Reader, o ImportOptions) ([]meta.Command, error) {
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("read definitions: %w", err)
	}
	passwords := 1
	note := func(message, object, why string) {
		b.log.Warn(message, slog.String("object", object), slog.String("why", why))
	}
	options := meta.ImportOptions{
		PerVhost: o.PerVhost, Vhost: o.Vhost, Home: b.store.Node(),
		ExchangeType: b.KnownExchangeType, QueueType: b.allowsQueueType, DefaultQueueType: b.tuned.Load().DefaultQueueType,
		WithoutEffect: func(object, what string) { note("definitions: kept, without effect here", object, what) },
		Passwords:     func(n int) { passwords = n },
		HashPassword: func(algorithm, password string) (string, string, error) {
			if err := b.checkPassword(password); err != nil {
				return "", "", err
			}
			return auth.HashPasswordOf(cmp.Or(algorithm, b.tuned.Load().PasswordHashing), password, passwords)
		},
	}
	if b.tuned.Load().Lenient {
		options.LeaveOut = func(err *meta.ImportError) { note("definitions: left out", err.Object, err.Error()) }
	}
	commands, err := meta.ImportWith(bytes.NewReader(text), b.state.View(), options)
	if !errors.Is(err, meta.ErrNotJSON) {
		return commands, err
	}
	// It may be JSON as people and their editors write it.
	plain, wrong := textfile.JSON(text)
	if wrong != nil {
		return nil, fmt.Errorf("%w: %w", meta.ErrNotJSON, wrong)
	}
	return meta.ImportWith(bytes.NewReader(plain), b.state.View(), options)
}

// DefinitionsError says that the definitions file of Options cannot be read, or
// holds what cannot be.
type DefinitionsError struct{ Err error }

// Error names the file.
func (e *DefinitionsError) Error() string { return e.Err.Error() }

// Unwrap gives the reason.
func (e *DefinitionsError) Unwrap() error { return e.Err }

// loadDefinitions imports the definitions files of Options at start. What is wrong with
// them is a *DefinitionsError.
func (b *Broker) loadDefinitions() error {
	if !b.o.SkipUnchanged || b.o.Definitions == "" {
		return b.importDefinitions()
	}
	sum := sha256.New()
	err := b.eachDefinitionsFile(func(_ string, f io.Reader) error {
		_, err := io.Copy(sum, f)
		return err
	})
	if err != nil {
		return err
	}
	hash := hex.EncodeToString(sum.Sum(nil))
	if b.textParameter(importedHash, "") == hash {
		b.log.Info("definitions are unchanged and not imported again", slog.String("file", b.o.Definitions))
		return nil
	}
	if err := b.importDefinitions(); err != nil {
		return err
	}
	return b.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: importedHash, Value: []byte(strconv.Quote(hash))}})
}

// importedHash is the global parameter with the SHA-256 of the definitions that a start imported last.
const importedHash = "imported_definition_hash"

// importDefinitions imports each of the definitions files.
func (b *Broker) importDefinitions() error {
	return b.eachDefinitionsFile(func(name string, f io.Reader) error {
		t := b.borrow()
		defer b.giveBack(t)
		changes, err := b.importFrom(t, f, ImportOptions{})
		if err == nil {
			b.log.Info("definitions loaded", slog.String("file", name), slog.Int("changes", changes))
		}
		return err
	})
}

// definedInFiles tells whether the definitions files of Options have users and
// virtual hosts. loadDefinitions reports what is wrong with a file.
func (b *Broker) definedInFiles() (users, vhosts bool, err error) {
	err = b.eachDefinitionsFile(func(_ string, f io.Reader) error {
		text, err := io.ReadAll(f)
		if err != nil {
			return fmt.Errorf("read definitions: %w", err)
		}
		var file struct{ Users, Vhosts []json.RawMessage }
		if json.Unmarshal(text, &file) != nil {
			if text, err = textfile.JSON(text); err != nil {
				return err
			}
			_ = json.Unmarshal(text, &file)
		}
		users = users || len(file.Users) > 0
		vhosts = vhosts || len(file.Vhosts) > 0
		return nil
	})
	return users, vhosts, err
}

// eachDefinitionsFile opens the definitions file of Options, or each file of the
// folder that it is, in the order of their names. Names that begin with a dot are
// passed over: Kubernetes keeps a volume's own affairs under such. The error is a
// *DefinitionsError.
func (b *Broker) eachDefinitionsFile(read func(name string, f io.Reader) error) error {
	path := b.o.Definitions
	if path == "" {
		return nil
	}
	if text := b.o.DefinitionsText; text != nil {
		if err := read(path, bytes.NewReader(text)); err != nil {
			return &DefinitionsError{fmt.Errorf("definitions from %s: %w", path, err)}
		}
		return nil
	}
	files := []string{path}
	if entries, err := os.ReadDir(path); err == nil {
		files = files[:0]
		for _, e := range entries {
			if file := filepath.Join(path, e.Name()); !strings.HasPrefix(e.Name(), ".") && !isFolder(file) {
				files = append(files, file)
			}
		}
	}
	for _, file := range files {
		f, err := os.Open(filepath.Clean(file))
		if err != nil {
			return &DefinitionsError{fmt.Errorf("definitions file: %w", err)}
		}
		err = read(f.Name(), f)
		_ = f.Close()
		if err != nil {
			return &DefinitionsError{fmt.Errorf("definitions file %s: %w", file, err)}
		}
	}
	return nil
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().Type() == fs.ModeDir
}
