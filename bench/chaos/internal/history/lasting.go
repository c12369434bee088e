package history

// Kinds of events in a run with a lasting fault.
const (
	// Beat says that the steady work Name, of the class in Note, completed a guarded write or a
	// scheduled run at End. Token guarded the write.
	Beat Kind = "beat"
	// Measured is the part of the lasting fault Name in which all work must go on. Note lists the
	// activities that made no progress. Value is AllNodes if all nodes share the fault.
	Measured Kind = "measured"
)

// Classes of steady work.
const (
	ShardWork     = "shard"
	PartitionWork = "partition"
	ScheduleWork  = "schedule"
)

// SlowLinks is the Name of the lasting fault that delays a node's packets.
const SlowLinks = "slow-links"

// FailingWork is the Name of the lasting fault that makes a node's steady callbacks return errors.
const FailingWork = "failing-work"
