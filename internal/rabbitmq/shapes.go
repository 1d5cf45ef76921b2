package rabbitmq

import (
	"strconv"
	"strings"
)

// under is a value with the suffix that its key adds to the parent's name.
type under struct{ key, value string }

// shapes maps the names whose values have a special form to their converters.
var shapes = map[string]func(value any) []under{
	"rabbit.auth_backends":                backends,
	"rabbitmq_web_dispatch.auth_backends": backends,
	"rabbit.default_permissions":          permissions,
	"rabbit.runtime_parameters.limits":    eachPair(plain),
	"rabbit.auth_mechanisms":              numbered,
	"rabbit.loopback_users":               switches,
	"rabbit.default_user_tags":            switches,
	"rabbit.vm_memory_high_watermark":     limit,
	"rabbit.disk_free_limit":              limit,
	"rabbit.cluster_nodes":                clusterNodes,
	"rabbitmq_shovel.shovels":             shovels,
	"rabbit.default_consumer_prefetch":    prefetch,
	"rabbit.log_levels":                   logLevels,

	"rabbitmq_auth_backend_cache.cached_backend":           cachedBackend,
	"rabbitmq_auth_backend_ldap.dn_lookup_bind":            account,
	"rabbitmq_auth_backend_ldap.other_bind":                account,
	"rabbitmq_auth_backend_ldap.vhost_access_query":        termSource,
	"rabbitmq_auth_backend_ldap.resource_access_query":     termSource,
	"rabbitmq_auth_backend_ldap.topic_access_query":        termSource,
	"rabbitmq_auth_backend_ldap.tag_queries":               termSource,
	"rabbitmq_auth_backend_oauth2.scope_aliases":           eachPair(words),
	"rabbitmq_auth_backend_oauth2.key_config.signing_keys": eachPair(signingKey),
}

// switches returns a key set to true for each item of a list, or the value none.
func switches(value any) []under {
	items, _ := value.(list)
	if len(items) == 0 {
		return []under{{"", "none"}}
	}
	var keys []under
	for _, item := range items {
		keys = append(keys, under{"." + Escape(plain(item)), "true"})
	}
	return keys
}

// limit converts an amount, {absolute, amount} or {relative, fraction of memory}. A bare fraction is
// relative.
func limit(value any) []under {
	kind := ".absolute"
	if pair, is := value.(tuple); is && len(pair) == 2 {
		value = pair[1]
		if pair[0] != atom("absolute") {
			kind = ".relative"
		}
	} else if n, is := value.(num); is && strings.Contains(string(n), ".") {
		kind = ".relative"
	}
	return []under{{kind, plain(value)}}
}

// prefetch converts {Global, Count}. RabbitMQ gives each consumer that limit, and with Global the whole channel too.
func prefetch(value any) []under {
	pair, is := value.(tuple)
	if !is || len(pair) != 2 {
		return []under{{".count", plain(value)}}
	}
	if pair[0] == atom("true") {
		return []under{{".count", plain(pair[1])}, {".global", plain(pair[1])}}
	}
	return []under{{".count", plain(pair[1])}}
}

// clusterNodes converts {[Node], disc} or a bare list of nodes.
func clusterNodes(value any) []under {
	if pair, is := value.(tuple); is && len(pair) > 0 {
		value = pair[0]
	}
	return numbered(value)
}

// logLevels converts [{connection, info}].
func logLevels(value any) []under {
	var keys []under
	items, _ := value.(list)
	for _, item := range items {
		if pair, is := item.(tuple); is && len(pair) == 2 {
			keys = append(keys, under{"." + plain(pair[0]) + ".level", plain(pair[1])})
		}
	}
	return keys
}

// numbered returns a key for each item of a list, starting at .1, or the value none.
func numbered(value any) []under {
	items, _ := value.(list)
	if len(items) == 0 {
		return []under{{"", "none"}}
	}
	var keys []under
	for i, item := range items {
		keys = append(keys, under{"." + strconv.Itoa(i+1), plain(item)})
	}
	return keys
}

// backends converts a chain of login backends, each a module or {Authentication, Authorization}.
func backends(value any) []under {
	items, _ := value.(list)
	if len(items) == 0 {
		return []under{{"", "none"}}
	}
	var keys []under
	for i, item := range items {
		link := "." + strconv.Itoa(i+1)
		if pair, is := item.(tuple); is && len(pair) == 2 {
			keys = append(keys, under{link + ".authn", plain(pair[0])}, under{link + ".authz", plain(pair[1])})
		} else {
			keys = append(keys, under{link, plain(item)})
		}
	}
	return keys
}

// permissions converts [Configure, Write, Read]. A missing pattern permits nothing.
func permissions(value any) []under {
	items, _ := value.(list)
	keys := []under{{".configure", ""}, {".write", ""}, {".read", ""}}
	for i := range min(len(items), len(keys)) {
		keys[i].value = plain(items[i])
	}
	return keys
}

// crlSources converts {Module, {internal, [{dir, Path}, {http, Timeout}]}}.
func crlSources(value any) []under {
	for range 2 {
		if pair, is := value.(tuple); is && len(pair) == 2 {
			value = pair[1]
		}
	}
	options, _ := value.(list)
	var keys []under
	for i, option := range properties(options) {
		source := "." + strconv.Itoa(i+1)
		if keys = append(keys, under{source, plain(option[0])}); option[0] == atom("dir") {
			keys = append(keys, under{source + ".path", plain(option[1])})
		}
	}
	return keys
}

// ciphers converts cipher suites. They are OpenSSL names, in one string or a list, or Erlang tuples or
// maps of key exchange, cipher, MAC and PRF, which get their standard names.
func ciphers(value any) []under {
	items, isList := value.(list)
	if !isList {
		return []under{{".1", strings.ReplaceAll(plain(value), ":", ",")}}
	}
	names := make(list, len(items))
	for i, item := range items {
		parts := map[string]string{}
		switch item := item.(type) {
		case tuple:
			for j, name := range []string{"key_exchange", "cipher", "mac", "prf"}[:min(len(item), 4)] {
				parts[name] = plain(item[j])
			}
		case list:
			for _, pair := range properties(item) {
				parts[plain(pair[0])] = plain(pair[1])
			}
		default:
			names[i] = item
			continue
		}
		exchange, hash := parts["key_exchange"]+"_with_", parts["mac"]
		if parts["key_exchange"] == "any" {
			exchange = ""
		}
		if hash == "aead" || hash == "null" {
			hash = parts["prf"]
		}
		names[i] = text(strings.ToUpper("tls_" + exchange + parts["cipher"] + "_" + hash))
	}
	return numbered(names)
}
