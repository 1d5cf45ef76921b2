package rabbitconf

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"amqpd/internal/config/parse"
	"amqpd/internal/plumbing/textfile"
	"amqpd/internal/rabbitmq"
	"amqpd/internal/rabbitmq/rabbitenv"
)

// rabbitFiles reads a RabbitMQ configuration: rabbitmq.conf or the older rabbitmq.config and, as
// RabbitMQ does, conf.d, advanced.config and enabled_plugins. These are looked for beside the main
// file, and in the directory usual unless that is "". Later files override earlier ones. For a
// directory, the variables of its rabbitmq-env.conf are read too; the real environment overrides them.
// If asked is false, path is a default directory that need not exist.
func (env Environment) rabbitFiles(path, usual string, asked bool) (rabbitmq.Conf, rabbitenv.Lookup, error) {
	isDirectory := !asked || isDir(path)
	dirs := []string{filepath.Dir(path)}
	if isDirectory {
		dirs, usual = []string{path}, path
	} else if usual != "" && filepath.Clean(usual) != dirs[0] {
		dirs = append(dirs, usual)
	}
	variables := rabbitenv.Lookup(env.get)
	if named := env[rabbitenv.FileVariable]; usual != "" || named != "" {
		script, err := rabbitenv.Run(cmp.Or(named, filepath.Join(usual, rabbitenv.FileName)), env)
		if err != nil {
			return nil, nil, err
		}
		variables = script.Below(env.get)
	}
	files, err := env.mainFile(path, isDirectory, variables)
	if err != nil {
		return nil, nil, err
	}
	more, err := moreFiles(dirs, variables("RABBITMQ_CONFIG_FILES"))
	if err != nil {
		return nil, nil, err
	}
	// The first directory that has the file wins. If none has it, it is expected in the last.
	locate := func(variable, name string) string {
		paths := make([]string, len(dirs))
		for i, dir := range dirs {
			paths[i] = filepath.Join(dir, name)
		}
		return cmp.Or(variables(variable), append(existing(paths...), paths[len(paths)-1])[0])
	}
	plugins := locate("RABBITMQ_ENABLED_PLUGINS_FILE", "enabled_plugins")
	if absolute, err := filepath.Abs(plugins); err == nil { // commands edit it from another working directory
		plugins = absolute
	}
	c, err := env.readAll(slices.Concat(files, more, existing(locate("RABBITMQ_ADVANCED_CONFIG_FILE", "advanced.config"), plugins)), plugins)
	return c.With([]rabbitmq.Entry{{Key: PluginsFileKey, Value: plugins, Terms: true}}), variables, err
}

// mainFile returns the main configuration file at path, or nothing if path is a directory without one.
func (env Environment) mainFile(path string, isDirectory bool, variables rabbitenv.Lookup) ([]string, error) {
	main := []string{path}
	if isDirectory {
		main = existing(filepath.Join(path, "rabbitmq.conf"), filepath.Join(path, "rabbitmq.config"))
		if named := variables("RABBITMQ_CONFIG_FILE"); env["RABBITMQ_CONFIG_FILE"] == "" && named != "" {
			main = append(existing(named, named+".conf", named+".config"), main...)
		}
	} else if filepath.Ext(path) == "" { // older RabbitMQ releases append the extension
		main = existing(path+".conf", path+".config")
	}
	main = main[:min(1, len(main))]
	if len(main) == 1 && filepath.Ext(main[0]) != ".conf" && filepath.Ext(main[0]) != ".config" || len(main) == 0 && !isDirectory {
		return nil, fmt.Errorf("--config: cannot tell the format of %s from its name; end it in .yaml, .yml or .toml, or in .conf or .config for RabbitMQ's formats", path)
	}
	return main, nil
}

// moreFiles lists the files of named, which is a directory or a glob. If named is "", it lists conf.d
// in each directory, with the first directory's files last. An unreadable directory is an error,
// because it may contain restrictions.
func moreFiles(dirs []string, named string) (files []string, err error) {
	places := []string{named}
	if named == "" {
		places = nil
		for _, dir := range slices.Backward(dirs) {
			places = append(places, filepath.Join(dir, "conf.d"))
		}
	}
	for _, place := range places {
		entries, err := os.ReadDir(place)
		if errors.Is(err, fs.ErrPermission) {
			return nil, fmt.Errorf("--config: cannot read %s: %w", place, parse.PlainCause(err))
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

// readAll reads files in order. One of them may be plugins, the list of enabled plugins.
func (env Environment) readAll(files []string, plugins string) (c rabbitmq.Conf, err error) {
	for _, file := range files {
		if isDir(file) {
			if entries, err := os.ReadDir(file); err == nil && len(entries) == 0 {
				c = append(c, rabbitmq.Entry{Key: "empty_directory", Value: file, Place: file})
				continue
			}
		}
		read := rabbitmq.Read
		if file == plugins {
			read = rabbitmq.Plugins
			c = c.With([]rabbitmq.Entry{{Key: PluginsKey, Place: file, Terms: true}})
		}
		entries, err := read(file)
		if place := (*textfile.PlaceError)(nil); errors.As(err, &place) {
			return nil, fmt.Errorf("%s: %w", file, err)
		} else if err != nil {
			return nil, fmt.Errorf("--config: cannot read %s: %w", file, parse.PlainCause(err))
		}
		c = c.With(entries)
	}
	return c.Substituted(env.lookup)
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// exists reports whether a file exists. An inaccessible file counts as existing, so that reading it
// fails and the node does not start without it.
func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil || errors.Is(err, fs.ErrPermission)
}

// existing returns the paths that exist.
func existing(paths ...string) []string {
	var there []string
	for _, path := range paths {
		if exists(path) {
			there = append(there, path)
		}
	}
	return there
}
