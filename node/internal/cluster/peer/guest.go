package peer

import "strings"

// A guest is in no member list, so its node ID is the only place for its name. The ID is stored with
// the guest's sessions, and every release shows the ID of a holder that gossip does not know.
const guestSeparator = "#"

// GuestID returns the node ID of a guest.
func GuestID(name, uuid string) string { return name + guestSeparator + uuid }

// GuestName returns the name in a guest's ID, or "" for the ID of another node.
func GuestName(id string) string { return id[:max(strings.LastIndex(id, guestSeparator), 0)] }
