package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

func (a *app) keygenCommand() *cobra.Command {
	return a.local(&cobra.Command{
		Use:   "keygen [FILE]",
		Short: "Generate a cluster secret or an admin token",
		Long: `Generate a random secret for Config.Secret, or a token for the admin API. With
FILE, the secret goes into a new file that only its owner can read. An existing
file is never replaced. If FILE is - or is omitted, the secret is printed.`,
		Args: cobra.MaximumNArgs(1),
	}, func(r *run) error {
		secret := string(node.GenerateSecret())
		if r.arg(0) == "" || r.arg(0) == standardStream {
			return r.result(map[string]string{"secret": secret}, func() { r.out.line("%v", secret) })
		}
		f, err := os.OpenFile(r.arg(0), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%s exists, and a cluster may depend on it: give a new file", r.arg(0))
		} else if err != nil {
			return err
		}
		r.setOwner(f, r.arg(0))
		_, err = fmt.Fprintln(f, secret)
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			return errors.Join(err, os.Remove(r.arg(0)))
		}
		return r.done("Wrote a new secret to %v.", r.arg(0))
	})
}

func (a *app) forgetPlanCommand() *cobra.Command {
	return a.local(&cobra.Command{
		Use:   "forget-plan DIR",
		Short: "Discard the bootstrap plan of a stopped node",
		Long: `Discard the bootstrap plan in the directory of a stopped node. Use this only if a
node of the plan was lost for good before the bootstrap was complete.`,
		Args: cobra.ExactArgs(1),
	}, func(r *run) error {
		if err := settings.CheckDir(r.arg(0)); err != nil {
			return err
		}
		if err := r.confirm("The bootstrap plan in %v is discarded. The lost node must never return.", r.arg(0)); err != nil {
			return err
		}
		if err := node.ForgetPlan(r.arg(0)); err != nil {
			return err
		}
		return r.done("Discarded the bootstrap plan in %v.", r.arg(0))
	})
}
