package history

// Kinds of events of the HTTP services and of state that is handed over.
const (
	// Request is an HTTP request to service Name. If it failed, no handler may have run. If it
	// succeeded, Value is the address of the server whose handler answered.
	Request Kind = "request"
	// Call is like Request, for a call to a key that belongs to the hold Name.
	Call Kind = "call"
	// Handled says that the server at address Value began to handle the Request whose ID is Stream.
	// For a Call, Name and Token give the handler's hold, and the outcome is that of checking the hold.
	Handled Kind = "handled"
	// Increment is a read of counter Name, which was at Previous, and a write of the next number at
	// Revision. Only a hold with Token protects the counter. The read began at Start, and the write
	// was sent at End.
	Increment Kind = "increment"
	// Registered says that the node began to register the instance at address Value.
	Registered Kind = "registered"
	// Listed says that the node saw the instance at address Value in its list. Note is the UUID that
	// the list gave for the instance's node.
	Listed Kind = "listed"
)

// Names of the HTTP services.
const (
	ForwardedService  = "forwarded"
	DiscoveredService = "discovered"
)
