package main

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strings"
)

// The network has two bridges, side0 and side1. A partition unplugs the trunk between them.
const (
	buildSwitches = `link add side0 up type bridge
link add side1 up type bridge
link add trunk0 type veth peer name trunk1
link set trunk0 up master side0
link set trunk1 up master side1`
	unplugTrunk = "link set trunk0 nomaster"
	plugTrunk   = "link set trunk0 master side0"
)

func hostOf(i int) string { return fmt.Sprint("192.0.2.", i+1) }

// attach connects node i, which runs as the given process, to one of the sides.
func attach(i, pid int) error {
	return ip(fmt.Sprintf("link add port%[1]d type veth peer name cable netns %[2]d\nlink set port%[1]d up master side%[3]d", i, pid, i%2))
}

// configure runs the first script of a namespace. It refuses a network that is already in use.
func configure(script string) error {
	if addrs, err := net.InterfaceAddrs(); err != nil || len(addrs) > 0 {
		return errors.Join(errors.New("this process is not in an empty network namespace"), err)
	}
	return ip(script)
}

func ip(script string) error {
	path, err := exec.LookPath("ip")
	if err != nil { // An ordinary user often has no sbin in PATH.
		path = "/usr/sbin/ip"
	}
	cmd := exec.Command(path, "-batch", "-")
	cmd.Stdin = strings.NewReader(script + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, out)
	}
	return nil
}
