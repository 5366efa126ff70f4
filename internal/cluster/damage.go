package cluster

import (
	"errors"
	"os"
	"path/filepath"

	"queend/internal/broker"
	"queend/internal/disk/datadir"
)

// A member with a damaged segment file goes on voting, because its log is whole. It hands over the
// lead, because the others have their own copies of those messages. A follower reads little, and
// would not find the damage again after a restart. The finding is therefore kept as one line of text
// in the replica's directory, with which it disappears.

func damageMark(replica string) string { return filepath.Join(replica, "DAMAGED") }

// recallDamage tells a broker that has just been loaded what an earlier one has found.
func recallDamage(dir string, replica *broker.Replica) error {
	text, err := os.ReadFile(damageMark(dir))
	if err == nil {
		replica.NoteDamage(string(text))
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// checkDamage acts on the damage that the broker has found.
func (g *guards) checkDamage() {
	if g.leader != 0 {
		g.leaderAt = g.now()
	}
	if t := g.tenure; t != nil && t.stream.log == g.disk.log && !g.damaged && !g.running[jobCleanup] {
		if found := t.replica.Damage(); found != "" {
			g.damaged = true
			g.logger.Error("cluster: this member is damaged, and leads only if no other can; stop it and run \"queend cluster replace\"", "damage", found)
			mark := damageMark(g.disk.replica)
			g.startJob(jobCleanup, func() (func(), error) { return nil, datadir.WriteFile(mark, []byte(found)) })
		}
	}
	if g.damaged {
		g.handover.begin(0)
	}
}
