// Bench measures oarlock with real processes on a real disk. It works on a laptop:
//
//	go run ./bench                     the main workloads, under 5 minutes
//	go run ./bench -full               all of them, under 90 minutes
//	go run ./bench -store              what a million records take, and an hour of writes; about 150 minutes
//	go run ./bench -run 'takeover|handover' -rounds 20
//	go run ./bench -check              every workload for an instant, to see that it works
//
// The program in bench/peers does the same and runs etcd and others beside it, on the same work. It is a module of its own, so that nobody who
// uses oarlock gets their dependencies. Both take -json FILE, and -results DIR for text, JSON and, from bench/peers, charts. -profile DIR
// has each process write a CPU profile.
//
// # Method
//
// Each member of a cluster is a process of its own, and all processes run on this machine, over loopback and on one disk. That favours nobody,
// but it is not a network: round trips cost nearly nothing, and the members share the CPUs and the disk's queue. So compare ratios, and take the
// absolute numbers for what they are.
//
// The clients are goroutines inside those processes. Each does its next operation when the last one is done (a closed loop). With placement
// "owner" all of them run in the process that leads the shard they work on; with "spread" they run evenly in all processes, those that do not lead
// first, so that a single client is never at the leader; readers are in those alone. Clients of a system that is a server connect to the member in, or started by, their process.
// A load during which one of its shards got another leader is made again. A kill comes at random within a third of the TTL, so at any time between two renewals.
//
// A plan has batches. For each there are rounds, in each of which every system has one turn: A B C A B C. A turn founds a new cluster in an
// empty directory, measures, and removes it, so no system runs, and no data lies about, while another is measured. A new cluster writes and reads first
// until that gets no faster. Each load has a warm-up; then all operations that end within the measured time count. If none does, the load is made again and four times as long.
// After each load the members get up to 5 s to do what it has left them, such as compactions, until all together take no more than a fifth of a core: else the next load
// would be measured beside that. The CPU time of this counts for the load that left it.
//
// Rates, CPU time and memory are medians of the rounds, with the least and the largest beside them. A ratio between two systems is the median of the ratios of the
// rounds. Quantiles are of all operations of all rounds: the bound of the bucket that holds the smallest value which that part does not exceed. Buckets
// are 0.8 % wide. With fewer than 100 values p99 is the largest. CPU time is that of all processes, clients included.
//
// # Workloads
//
//	put             write a record of the client's own, 64 bytes or 1 KiB, random and new each time
//	put-on          the same for 20 s, of which the second half counts
//	get             read one, linearizable
//	lock            take and give back a lock that nobody else wants
//	handoff         the same with one lock that all clients want: hand-offs a second, and how long each waited for it
//	campaign        win and resign an election in which nobody else stands
//	watch           one client writes, the others hear of it: the time from before the write until then
//	takeover-owner  from SIGKILL of the process that leads the most shards until the callback of Own has begun elsewhere for the last of them. Where elections stand for Own, of a
//	                process that has won them and does not lead the store, so that this needs no new leader first
//	takeover-lock   from that SIGKILL until a waiter in another process has a lock that the victim held
//	handover        from the order to Shutdown that process until the callback of Own has begun elsewhere for the last of its shards
//	restart         from the start of a process in its directory until its node is ready
//	found           from the start of the first process of a new cluster until all nodes are ready
//	idle            CPU and memory of a process while nobody calls
//	held            the same while 100,000 locks are held
//	fill            write 1 M records with random keys, each once: bytes written for each, and then the largest directory, memory, and the start of a killed process; with -store
//	churn           put without end: the largest directory in each span of time, memory at its end, and how many of its 20 loads failed, if any; with -store
//	footprint       what a library adds to the binary, the modules and the first build of an HTTP server; in bench/peers only
//
// # Settings
//
// oarlock runs at its defaults: 16 shards, 3 replicas, SessionTTL 5 s, ElectionTimeout 1 s. What a case changes is named in its line, and all settings are
// printed with the results. The data is in a directory inside -dir, or that for temporary files; if that is no disk, the output says so. The machine must be idle
// otherwise: its load average is printed.
package main
