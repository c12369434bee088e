package main

// unknownFieldMutants break the rules by which a change keeps the JSON fields that its type lacks.
func unknownFieldMutants() []mutant {
	const entity, codec = "node/entity", "node/internal/base/codec"
	return []mutant{{
		name: "entity-erases-unknown-fields", pkg: entity,
		testPkg: entity, run: "TestState_Rollback", check: "Credit:0",
		from: "inv.state.GetVersion() == k.kind.opts.Version",
		to:   "false",
	}, {
		name: "unknown-fields-follow-index", pkg: codec,
		testPkg: codec, run: "TestKeepUnknown_Slices", check: "replace",
		from: "m.origins[originOf(values[i])]",
		to:   "pathOf(i)",
	}}
}
