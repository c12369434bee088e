package place

// systemReplicas is the size to which the system shard grows. Nothing is rebuilt without that shard, so
// it should outlast the others.
const systemReplicas = 5

// fitsZones reports whether the nodes that stay can hold that many replicas of a shard without a
// majority in one zone. Nodes without a zone may be anywhere, and always count.
func (p *plan) fitsZones(replicas int) bool {
	inZone, room := make([]int, p.zones), 0
	for i := range p.nodes {
		if n := &p.nodes[i]; !n.lost() && (n.zone == 0 || inZone[n.zone] < replicas/2) {
			inZone[n.zone]++
			room++
		}
	}
	return room >= replicas
}

// systemGoal returns how many replicas the system shard should have if there are enough nodes. It does
// not outgrow the other shards if it would then depend on a zone, and they would not.
func (p *plan) systemGoal() int {
	if p.replicas < 3 {
		return p.replicas
	}
	if p.replicas < systemReplicas && p.fitsZones(3) && !p.fitsZones(systemReplicas) {
		return p.replicas
	}
	return systemReplicas
}

// dependsOnZone reports whether one zone has a majority of nodes.
func (p *plan) dependsOnZone(nodes []int) bool {
	for _, n := range nodes {
		if p.nodes[n].zone > 0 && 2*p.crowded(nodes, n) > len(nodes) {
			return true
		}
	}
	return false
}
