package discovery

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/oarlock/oarlock/node"
)

// keyPrefix begins the key of every registration. The full key is keyPrefix, the service's name, a
// slash and the token of the registration's session. The value is an Instance in JSON. Nodes of
// different releases read each other's records, so fields may only be added.
//
// With the token in the key, two sessions never write the same record. A late write or the expiry
// of an old session therefore cannot affect a newer registration of the same address.
const keyPrefix = "oarlock/discovery/"

func servicePrefix(name string) string { return keyPrefix + name + "/" }

func recordKey(name string, session node.Token) string {
	return servicePrefix(name) + strconv.FormatUint(uint64(session), 10)
}

// A registration is a decoded record. An address has several while a lost session has yet to
// expire, or while two processes share a port. The newest one describes the instance.
type registration struct {
	Instance
	key     string
	created node.Revision
}

// decode returns nil for a record that Register cannot have written. It checks only what readers
// depend on, so that a later release can raise the limits.
func decode(r node.Record) *registration {
	reg := &registration{key: r.Key, created: r.Create}
	if json.Unmarshal(r.Value, &reg.Instance) != nil ||
		!strings.HasPrefix(r.Key, servicePrefix(reg.Name)) ||
		validateAddr("Addr", reg.Addr) != nil {
		return nil
	}
	reg.Weight = min(max(reg.Weight, 1), maxWeight)
	return reg
}
