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

// UnhealthyInstances lists the instances that are not listed as part of their services.
type UnhealthyInstances struct {
	Items []discovery.UnhealthyInstance `json:"items"`
	// Incomplete says why instances may be missing. It is empty if the list is complete.
	Incomplete string `json:"incomplete,omitempty"`
}

// Services returns all services that have instances, sorted by name. It fails if a shard does not
// answer.
func (c *Client) Services(ctx context.Context) ([]Service, error) {
	return getItems[Service](ctx, c, "services")
}

// UnhealthyInstances returns the unhealthy instances with the reasons, sorted by service; see
// [discovery.Unhealthy].
func (c *Client) UnhealthyInstances(ctx context.Context) (UnhealthyInstances, error) {
	return get[UnhealthyInstances](ctx, c, "unhealthy-instances", nil)
}

func (c *call) services() ([]Service, error) {
	all, err := discovery.Services(c.ctx(), c.node)
	var services []Service
	for _, name := range slices.Sorted(maps.Keys(all)) {
		services = append(services, Service{Name: name, Instances: all[name]})
	}
	return services, err
}

func (c *call) unhealthyInstances() (UnhealthyInstances, error) {
	all := UnhealthyInstances{Items: []discovery.UnhealthyInstance{}}
	byService, err := discovery.Unhealthy(c.ctx(), c.node)
	if err != nil {
		all.Incomplete = errorOf(err).Message
	}
	for _, name := range slices.Sorted(maps.Keys(byService)) {
		all.Items = append(all.Items, byService[name]...)
	}
	return all, nil
}
