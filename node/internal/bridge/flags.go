package bridge

// ConfiguredByFlags is a key in the context of a request to the admin API. It marks a node whose
// operator sets flags instead of Go fields, so that advice can name the flag.
type ConfiguredByFlags struct{}
