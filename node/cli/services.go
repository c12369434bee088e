package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/discovery"
)

func (a *app) servicesCommand() *cobra.Command {
	var unhealthy bool
	cmd := a.remote(&cobra.Command{
		Use: "services [NAME]", Short: "List the instances of registered services", Args: cobra.MaximumNArgs(1),
	}, func(r *run) error {
		if unhealthy {
			return listUnhealthy(r)
		}
		return listServices(r)
	})
	cmd.Flags().BoolVar(&unhealthy, "unhealthy", false, "list the unhealthy instances instead, with the reasons")
	return cmd
}

func listServices(r *run) error {
	services, err := ask(r, r.client.Services)
	if err != nil {
		return err
	}
	services = slices.DeleteFunc(services, func(s admin.Service) bool { return r.arg(0) != "" && s.Name != r.arg(0) })
	return r.result(services, func() {
		t := r.out.table("SERVICE ADDRESS NODE ZONE WEIGHT TAGS")
		for _, s := range services {
			for _, x := range s.Instances {
				t.row(s.Name, x.Addr, x.Node, x.Zone, x.Weight, tags(x.Tags))
			}
		}
		r.end(t, "No services. Add --unhealthy for instances that are not listed.")
	})
}

func listUnhealthy(r *run) error {
	all, err := ask(r, r.client.UnhealthyInstances)
	if err != nil {
		return err
	}
	instances := slices.DeleteFunc(all.Items, func(x discovery.UnhealthyInstance) bool { return r.arg(0) != "" && x.Name != r.arg(0) })
	err = r.result(instances, func() {
		t := r.out.table("SERVICE ADDRESS NODE SINCE REASON")
		for _, x := range instances {
			t.row(x.Name, x.Addr, x.Node, date(x.Since), x.Reason)
		}
		r.end(t, "No unhealthy instances.")
	})
	if err == nil && all.Incomplete != "" {
		err = fmt.Errorf("the result is incomplete: %s", all.Incomplete)
	}
	return err
}
