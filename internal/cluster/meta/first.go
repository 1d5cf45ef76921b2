package meta

import "encoding/json"

// First returns the commands for a first start. They create the virtual host "/" and the administrator
// guest with full permissions on it, and set the cluster's name and internal ID. guestHash is guest's
// password_hash under the given algorithm.
func First(clusterName, clusterID, guestHash, algorithm string) []Command {
	const vhost, guest, all = "/", "guest", ".*"
	text := func(s string) json.RawMessage {
		quoted, err := json.Marshal(s)
		if err != nil {
			panic("BUG: meta: a string is always JSON: " + err.Error())
		}
		return quoted
	}
	return []Command{
		PutVhost{Vhost{Name: vhost, Description: "Default virtual host"}},
		PutUser{User{
			Name:             guest,
			PasswordHash:     guestHash,
			HashingAlgorithm: algorithm,
			Tags:             []string{"administrator"},
		}},
		PutPermission{Permission{User: guest, Vhost: vhost, Configure: all, Write: all, Read: all}},
		PutGlobalParameter{GlobalParameter{ClusterName, text(clusterName)}},
		PutGlobalParameter{GlobalParameter{InternalClusterID, text(clusterID)}},
	}
}
