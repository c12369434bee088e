package call

// An EncodedError is the error of a handler whose result already describes the failure, as the reply of an
// entity does. The caller gets the result, and only the observers of the handler get Err.
type EncodedError struct{ Err error }

func (e EncodedError) Error() string { return e.Err.Error() }
