package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/rabbitmq"
	"amqpd/textfile"
)

// rabbitFiles reads a configuration of RabbitMQ: rabbitmq.conf or the older rabbitmq.config,
// and as RabbitMQ does also conf.d, advanced.config and enabled_plugins. They are looked for beside
// it, and in the folder usual unless that is "". The file that is read last decides. With a folder
// come the variables of its rabbitmq-env.conf, behind the real ones. A path that nobody has asked
// for is a folder that need not exist.
func rabbitFiles(path, usual string, asked bool) (rabbitmq.Conf, func(string) string, error) {
	isFolder := !asked || isDir(path)
	folders := []string{filepath.Dir(path)}
	if isFolder {
		folders, usual = []string{path}, path
	} else if usual != "" && filepath.Clean(usual) != folders[0] {
		folders = append(folders, usual)
	}
	variables, err := os.Getenv, error(nil)
	if named := os.Getenv("RABBITMQ_CONF_ENV_FILE"); usual != "" || named != "" {
		if variables, err = withShellFile(firstOf(named, filepath.Join(usual, "rabbitmq-env.conf"))); err != nil {
			return nil, nil, err
		}
	}
	files, err := mainFile(path, isFolder, variables)
	if err != nil {
		return nil, nil, err
	}
	more, err := moreFiles(folders, variables("RABBITMQ_CONFIG_FILES"))
	if err != nil {
		return nil, nil, err
	}
	// The first folder that has a file counts; one that none has is expected in the last.
	locate := func(variable, name string) string {
		paths := make([]string, len(folders))
		for i, folder := range folders {
			paths[i] = filepath.Join(folder, name)
		}
		return firstOf(variables(variable), append(existing(paths...), paths[len(paths)-1])[0])
	}
	plugins := locate("RABBITMQ_ENABLED_PLUGINS_FILE", "enabled_plugins")
	if absolute, err := filepath.Abs(plugins); err == nil { // commands change it from another directory
		plugins = absolute
	}
	c, err := readAll(slices.Concat(files, more, existing(locate("RABBITMQ_ADVANCED_CONFIG_FILE", "advanced.config"), plugins)), plugins)
	return c.With([]rabbitmq.Entry{{Key: pluginsFileKey, Value: plugins, Terms: true}}), variables, err
}

// mainFile gives the main file of a configuration at path, or none if that is a folder without one.
func mainFile(path string, isFolder bool, variables func(string) string) ([]string, error) {
	main := []string{path}
	if isFolder {
		main = existing(filepath.Join(path, "rabbitmq.conf"), filepath.Join(path, "rabbitmq.config"))
		if named := variables("RABBITMQ_CONFIG_FILE"); os.Getenv("RABBITMQ_CONFIG_FILE") == "" && named != "" {
			main = append(existing(named, named+".conf", named+".config"), main...)
		}
	} else if filepath.Ext(path) == "" { // earlier releases put the end on it
		main = existing(path+".conf", path+".config")
	}
	main = main[:min(1, len(main))]
	if len(main) == 1 && filepath.Ext(main[0]) != ".conf" && filepath.Ext(main[0]) != ".config" || len(main) == 0 && !isFolder {
		return nil, fmt.Errorf("--config: the name of %s tells no format; end it in .yaml, .yml or .toml, or as RabbitMQ's in .conf or .config", path)
	}
	return main, nil
}

// moreFiles lists the files of named, a folder or a pattern, or else those of conf.d in each of
// folders, the first folder's last. A folder that cannot be listed is an error, because it may
// hold restrictions.
func moreFiles(folders []string, named string) (files []string, err error) {
	places := []string{named}
	if named == "" {
		places = nil
		for _, folder := range slices.Backward(folders) {
			places = append(places, filepath.Join(folder, "conf.d"))
		}
	}
	for _, place := range places {
		entries, err := os.ReadDir(place)
		if errors.Is(err, fs.ErrPermission) {
			return nil, fmt.Errorf("--config: cannot read %s: %w", place, plainCause(err))
		}
		for _, e := range entries {
			if filepath.Ext(e.Name()) == ".conf" {
				files = append(files, filepath.Join(place, e.Name()))
			}
		}
		if err != nil && place == named {
			if files, err = filepath.Glob(named); err != nil {
				return nil, fmt.Errorf("RABBITMQ_CONFIG_FILES: %w", err)
			}
		}
	}
	return files, nil
}

// readAll reads files in their order. One of them may be plugins, the list of enabled plugins.
func readAll(files []string, plugins string) (c rabbitmq.Conf, err error) {
	for _, file := range files {
		read := rabbitmq.Read
		if file == plugins {
			read = rabbitmq.Plugins
			c = c.With([]rabbitmq.Entry{{Key: pluginsKey, Place: file, Terms: true}})
		}
		entries, err := read(file)
		if place := (*textfile.PlaceError)(nil); errors.As(err, &place) {
			return nil, fmt.Errorf("%s: %w", file, err)
		} else if err != nil {
			return nil, fmt.Errorf("--config: cannot read %s: %w", file, plainCause(err))
		}
		c = c.With(entries)
	}
	return c.Substituted(os.LookupEnv)
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// exists tells whether there is a file. One that may not be looked at counts, so that reading it
// fails and the node does not start without it.
func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil || errors.Is(err, fs.ErrPermission)
}

// existing leaves out files that are not there.
func existing(paths ...string) []string {
	var there []string
	for _, path := range paths {
		if exists(path) {
			there = append(there, path)
		}
	}
	return there
}

// withShellFile runs a script that sets variables, as RabbitMQ does, and reads them. RABBITMQ_
// may be left out of their names. The environment's own go first.
func withShellFile(path string) (func(string) string, error) {
	if !exists(path) {
		return os.Getenv, nil
	}
	script, err := textfile.Lines(path)
	if place := (*textfile.PlaceError)(nil); errors.As(err, &place) { // the shell takes any encoding in a comment
		script, err = os.ReadFile(path)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, plainCause(err))
	}
	text, err := exec.Command("sh", "-c", `set -a; eval "$1" >&2; exec env -0`, path, string(script)).Output()
	if err != nil {
		if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
			err = errors.New(strings.TrimSpace(string(failed.Stderr)))
		}
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	set := map[string]string{}
	for line := range strings.SplitSeq(string(text), "\x00") {
		name, value, _ := strings.Cut(line, "=")
		if value != os.Getenv(name) { // USERNAME is somebody else's where the file does not set it
			set["RABBITMQ_"+strings.TrimPrefix(name, "RABBITMQ_")] = strings.TrimRight(value, "\r")
		}
	}
	return func(name string) string {
		inFile := set["RABBITMQ_"+strings.TrimPrefix(name, "RABBITMQ_")]
		if slices.Contains(rabbitArguments, name) { // RabbitMQ may take either, so neither is dropped
			return strings.TrimSpace(inFile + " " + os.Getenv(name))
		}
		return firstOf(os.Getenv(name), inFile)
	}, nil
}
