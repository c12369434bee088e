package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/node/discovery"
)

// A Service is a service of package discovery with its registered instances.
type Service struct {
	Name      string               `json:"name"`
	Instances []discovery.Instance `json:"instances"`
}

// Services returns all services that have instances, sorted by name. It fails if a shard does not
// answer.
func (c *Client) Services(ctx context.Context) ([]Service, error) {
	return getItems[Service](ctx, c, "services")
}

func (c *call) services() ([]Service, error) {
	all, err := discovery.Services(c.ctx(), c.node)
	var services []Service
	for _, name := range slices.Sorted(maps.Keys(all)) {
		services = append(services, Service{Name: name, Instances: all[name]})
	}
	return services, err
}
