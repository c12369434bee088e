package fsmpb

// What follows is ProtoReflect().GetUnknown() for the commonest messages, of which each replica asks it for each operation.

// HasUnknown says whether the message has fields that this binary does not know.
func (x *Op) HasUnknown() bool { return x != nil && len(x.unknownFields) > 0 }

// HasUnknown says whether the message has fields that this binary does not know.
func (x *Lock) HasUnknown() bool { return x != nil && len(x.unknownFields) > 0 }

// HasUnknown says whether the message has fields that this binary does not know.
func (x *Unlock) HasUnknown() bool { return x != nil && len(x.unknownFields) > 0 }

// HasUnknown says whether the message has fields that this binary does not know.
func (x *Put) HasUnknown() bool { return x != nil && len(x.unknownFields) > 0 }
