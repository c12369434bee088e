package main

import "time"

const (
	// singlePuts is the number of Puts whose CPU time is measured.
	singlePuts = 100
	// idleTime is for how long the CPU time of an idle cluster is measured.
	idleTime = time.Second
)

// extraCPU returns the CPU time in milliseconds that some children use during an action, beyond what they
// use while they are idle and polled.
func (c *cluster) extraCPU(children []int, action func()) float64 {
	measure := func(action func()) (cpu, elapsed float64) {
		began, before := time.Now(), c.ask(stepCount, children...).CPU
		action()
		return (c.ask(stepCount, children...).CPU - before).Seconds(), time.Since(began).Seconds()
	}
	idleCPU, idleElapsed := measure(func() { c.awaitRunning(c.tasks, idleTime) })
	cpu, elapsed := measure(action)
	return (cpu - idleCPU*elapsed/idleElapsed) * 1000
}

// measureSinglePuts waits for each task before it adds the next, so that no Puts share their work.
func (c *cluster) measureSinglePuts() {
	cpu := c.extraCPU(c.Running(), func() {
		for range singlePuts {
			c.ask(stepPutOne, 0)
			c.tasks++
			c.awaitRunning(c.tasks, 0)
		}
	})
	c.out.add("CPU of a Put, ms", cpu/singlePuts)
}
