// Package metrics exports a node's metrics to Prometheus.
//
//	c := metrics.New(n, nil)
//	defer c.Close()
//	prometheus.MustRegister(c)
//
// All names begin with oarlock_. Apart from a few series that name invalid Live values, no label
// depends on a key, a lock, a job or a shard, so the number of series does not grow with the data.
// Every node reports its own view, and a scrape succeeds even while the cluster has no quorum or the
// disk hangs.
//
// A scrape makes requests to every shard for the health, the schedules and the pools. It also reads
// every schedule, the locks of the pools whose planner this node leads, and the waiting messages and
// due alarms of the entities in this node's shards.
//
// docs/metrics.md lists the metrics. The file alerts.yml in this directory has alert rules.
package metrics
