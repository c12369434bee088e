package fsmpb

// The methods below are a shortcut for ProtoReflect().GetUnknown() on the most common messages,
// which every replica checks for every operation.

// HasUnknown reports whether the message has fields that this binary does not know.
func (x *Op) HasUnknown() bool { return x != nil && len(x.unknownFields) > 0 }

// HasUnknown reports whether the message has fields that this binary does not know.
func (x *Lock) HasUnknown() bool { return x != nil && len(x.unknownFields) > 0 }

// HasUnknown reports whether the message has fields that this binary does not know.
func (x *Unlock) HasUnknown() bool { return x != nil && len(x.unknownFields) > 0 }

// HasUnknown reports whether the message has fields that this binary does not know.
func (x *Put) HasUnknown() bool { return x != nil && len(x.unknownFields) > 0 }
