package keyspace

import (
	"fmt"
	"strconv"
	"strings"
)

// Package entity has these records:
//
//	oarlock/entities/KIND                    the kind's placement, in the shard of the key Kinds
//	oarlock/entity/KIND/k/BUCKET/CALL/KEY    keeps a result until the alarm or message that caused it ends
//	oarlock/entity/KIND/m/BUCKET/KEY         marks a due alarm that was put off, as after a failure
//	oarlock/entity/KIND/o/BUCKET/ID/KEY      a message that the entity has sent, until it is delivered
//	oarlock/entity/KIND/r/CALL/KEY           a result that is not in the entity's record
//	oarlock/entity/KIND/s/KEY                the entity's state, alarm and recent results
//	oarlock/entity/KIND/w/BUCKET/TIME/KEY    when to look at the entity's alarm
//
// The alarm index sorts after the states, so an import writes no entry before its entity.

// Kinds is the prefix of the kinds' placements, and the key that selects their shard.
const Kinds = "oarlock/entities/"

// Pause names a record and a lock in each shard. While the record exists, no message takes effect in
// the shard, and no entity there forgets a message. A backup takes the lock in shared mode and then
// writes the record. Any node may delete a revision of the record after it has found the lock free.
const Pause = Prefix + "backup/pause"

// Entities is the prefix of the records of all kinds.
const Entities = "oarlock/entity/"

// A Space is the prefix of one kind's records.
type Space string

// SpaceOf returns the space of a kind, whose name has no slash.
func SpaceOf(kind string) Space { return Space(Entities + kind + "/") }

// State names an entity's record.
func (s Space) State(key string) string { return string(s) + "s/" + key }

// ParseState is the inverse of SpaceOf and State.
func ParseState(name string) (kind, key string, ok bool) {
	rest, ok := strings.CutPrefix(name, Entities)
	kind, _, _ = strings.Cut(rest, "/")
	class, key := split(rest)
	return kind, key, ok && class == "s"
}

// Markers returns the prefix of the markers.
func (s Space) Markers() string { return string(s) + "m/" }

// Marker names the marker of an alarm.
func (s Space) Marker(bucket int, key string) string {
	return fmt.Sprintf("%sm/%06d/%s", s, bucket, key)
}

// Result names the separate record of a call's result.
func (s Space) Result(callID, key string) string { return string(s) + "r/" + callID + "/" + key }

// Kept returns the prefix of the records that keep a bucket's results. CALL/KEY follows it.
func (s Space) Kept(bucket int) string { return fmt.Sprintf("%sk/%06d/", s, bucket) }

// Outboxes returns the prefix of all messages.
func (s Space) Outboxes() string { return string(s) + "o/" }

// Outbox returns the prefix of a bucket's messages. ID/KEY follows it.
func (s Space) Outbox(bucket int) string { return fmt.Sprintf("%so/%06d/", s, bucket) }

// Index returns the prefix of the alarm index.
func (s Space) Index() string { return string(s) + "w/" }

// A Wake is an entry of the alarm index. Entries sort by their fields, in order.
type Wake struct {
	Bucket int
	At     int64 // Unix time in nanoseconds, not negative
	Key    string
}

// Wake names an entry of the alarm index.
func (s Space) Wake(w Wake) string {
	return fmt.Sprintf("%sw/%06d/%019d/%s", s, w.Bucket, w.At, w.Key)
}

// ParseWake is the inverse of Wake.
func (s Space) ParseWake(name string) (w Wake, ok bool) {
	parts := strings.SplitN(strings.TrimPrefix(name, s.Index()), "/", 3)
	if len(parts) != 3 {
		return w, false
	}
	// A number that cannot be parsed fails the comparison below.
	w.Bucket, _ = strconv.Atoi(parts[0])
	w.At, _ = strconv.ParseInt(parts[1], 10, 64)
	w.Key = parts[2]
	return w, w.Bucket >= 0 && w.At >= 0 && s.Wake(w) == name
}

// entityKey returns the entity's key, given a record's name from the kind onward.
func entityKey(name string) string {
	class, rest := split(name)
	count := map[string]int{"s": 1, "m": 2, "r": 2, "k": 3, "o": 3, "w": 3}[class]
	if parts := strings.SplitN(rest, "/", count); count > 0 && len(parts) == count {
		return parts[count-1]
	}
	return ""
}

// isEntityData exempts the deletion of an entity, which frees space. Only a deletion gives the
// entity's record a TTL. An entry of the alarm index is always written together with that record.
func isEntityData(name string, hasTTL bool) bool {
	class, _ := split(name)
	return class != "w" && (class != "s" || !hasTTL)
}

// split returns the letter that follows the kind in a record's name, and the remainder.
func split(name string) (class, rest string) {
	if parts := strings.SplitN(name, "/", 3); len(parts) == 3 {
		return parts[1], parts[2]
	}
	return "", ""
}
