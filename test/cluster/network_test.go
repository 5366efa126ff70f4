//go:build linux

package cluster

import (
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
)

// network is a bridge in the test's own namespace, with one more namespace for each member. Clients
// reach every member at all times: partitions only separate members from each other.
type network struct {
	id    int
	drops []string // for each member, the addresses whose packets it drops
}

var networks atomic.Int32

// tool runs a command with some input.
func tool(input string, argv ...string) error {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin = strings.NewReader(input + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", argv, err, out)
	}
	return nil
}

func newNetwork(size int) (*network, error) {
	n := &network{id: int(networks.Add(1)), drops: make([]string, size)}
	const gateway = 253
	script := fmt.Sprintf("link add %s up type bridge\naddress add %s/24 dev %[1]s\n", n.bridge(), n.address(gateway))
	for i := range size {
		script += fmt.Sprintf("netns add %s\nlink add %[1]s master %s up type veth peer name eth0 netns %[1]s\n", n.namespace(i), n.bridge())
	}
	if err := tool(script, "ip", "-batch", "-"); err != nil {
		return nil, err
	}
	for i := range size {
		script = fmt.Sprintf("link set lo up\nlink set eth0 up\naddress add %s/24 dev eth0", n.address(i))
		if err := tool(script, append(n.enter(i), "ip", "-batch", "-")...); err != nil {
			return nil, err
		}
	}
	return n, nil
}

func (n *network) bridge() string         { return fmt.Sprintf("queend%d", n.id) }
func (n *network) namespace(i int) string { return fmt.Sprintf("queend%d-%d", n.id, i) }
func (n *network) address(i int) string {
	return fmt.Sprintf("10.%d.%d.%d", n.id/256%256, n.id%256, i+1)
}

// enter returns the start of a command that runs in a member's namespace. "ip netns exec" would also
// copy the mounts, and so keep the disks of other histories alive.
func (n *network) enter(i int) []string {
	return []string{"nsenter", "--net=/run/netns/" + n.namespace(i)}
}

// filter replaces the firewall rules, so that a member drops the packets of those that it is deaf to.
func (n *network) filter(deaf func(member, to int) bool) error {
	for i := range n.drops {
		var sources []string
		for j := range n.drops {
			if i != j && deaf(i, j) {
				sources = append(sources, n.address(j))
			}
		}
		drops, rules := strings.Join(sources, ","), "flush ruleset\n"
		if drops == n.drops[i] {
			continue
		}
		if n.drops[i] = drops; drops != "" {
			rules += "table ip faults {\nchain input {\ntype filter hook input priority 0\nip saddr {" + drops + "} drop\n}\n}"
		}
		if err := tool(rules, append(n.enter(i), "nft", "-f", "-")...); err != nil {
			return err
		}
	}
	return nil
}

func (n *network) close() error {
	script := "link delete " + n.bridge()
	for i := range n.drops {
		script += fmt.Sprintf("\nlink delete %s\nnetns delete %[1]s", n.namespace(i))
	}
	return tool(script, "ip", "-batch", "-")
}
