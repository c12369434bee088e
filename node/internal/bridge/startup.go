package bridge

import "time"

const (
	// StartupTopic is the topic of Node.Ask under which a node answers with a Startup, as JSON.
	StartupTopic = "oarlock/startup"
	// StartupPatience is how long a node checks itself before it answers that it is still catching up.
	StartupPatience = time.Second
)

// A Startup is what Node.CheckStartup would return on the node that answers. Fields may only be added.
type Startup struct {
	// Reason is empty if the check would pass.
	Reason string `json:"reason,omitempty"`
	// AwaitsWork means that the node has caught up, and only waits for the user's work to succeed.
	AwaitsWork bool `json:"awaits_work,omitempty"`
}
