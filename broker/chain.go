package broker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"queend"
)

// chain is a base and its deltas: together the state at one LSN.
type chain struct{ files []checkpointInfo }

func (c *chain) newest() *checkpointInfo { return &c.files[len(c.files)-1] }

func (c *chain) lsn() queend.LSN { return c.newest().lsn }

// deltaBytes is the size of all but the base.
func (c *chain) deltaBytes() (n int64) {
	for i := range c.files[1:] {
		n += c.files[1+i].size
	}
	return n
}

// foundChains is what the checkpoint directory holds.
type foundChains struct {
	chains []chain // older first, whole
	bad    []string
	why    []error
	serial uint64 // highest number seen
}

// findChains reads every checkpoint and joins them to chains. A chain ends
// before its first file that is damaged or missing.
func findChains(dir string) (foundChains, error) {
	var found foundChains
	infos := map[uint64]checkpointInfo{}
	for _, suffix := range []string{".base", ".delta"} {
		files, _, err := numbered(dir, suffix)
		if err != nil {
			return found, fmt.Errorf("checkpoints: %w", err)
		}
		for n, e := range files {
			found.serial = max(found.serial, n)
			path := filepath.Join(dir, e.Name())
			info, err := readCheckpoint(path, nil)
			if err == nil && (info.serial != n || info.isBase() != (suffix == ".base")) {
				err = fmt.Errorf("%w: checkpoint %s is another one's content", ErrDamaged, path)
			}
			switch {
			case errors.Is(err, errCheckpointVersion):
				return found, fmt.Errorf("%w: %w", ErrFormat, err)
			case err != nil:
				found.bad, found.why = append(found.bad, path), append(found.why, err)
			default:
				infos[n] = info
			}
		}
	}
	found.join(infos)
	return found, nil
}

// join puts files into chains; files that no chain reaches are bad, and so is
// a delta when a newer one stands on the same checkpoint: it had failed.
func (found *foundChains) join(infos map[uint64]checkpointInfo) {
	next := map[uint64]checkpointInfo{}
	for _, serial := range slices.Sorted(maps.Keys(infos)) {
		info := infos[serial]
		if info.isBase() {
			found.chains = append(found.chains, chain{files: []checkpointInfo{info}})
			continue
		}
		if older, ok := next[info.prev]; ok {
			found.bad = append(found.bad, older.path)
			found.why = append(found.why, fmt.Errorf("checkpoint %s: checkpoint %d was made in its place", older.path, serial))
		}
		next[info.prev] = info
	}
	for i := range found.chains {
		c := &found.chains[i]
		for {
			info, ok := next[c.newest().serial]
			if !ok || info.base != c.files[0].serial || info.lsn < c.lsn() {
				break
			}
			delete(next, c.newest().serial)
			c.files = append(c.files, info)
		}
	}
	// A base that failed may have kept its name while an earlier chain went on.
	// The next delta must extend the chain with the newest state, so that one is last.
	slices.SortFunc(found.chains, func(a, b chain) int { return cmp.Compare(a.newest().serial, b.newest().serial) })
	for _, info := range next {
		found.bad = append(found.bad, info.path)
		found.why = append(found.why, fmt.Errorf("checkpoint %s: the one before it is missing", info.path))
	}
}

// removeTemporary deletes what a checkpoint that was not finished left.
func removeTemporary(dir string) error {
	names, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("checkpoints: %w", err)
	}
	for _, e := range names {
		if filepath.Ext(e.Name()) != ".tmp" {
			continue
		}
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
			return fmt.Errorf("checkpoints: %w", err)
		}
	}
	return nil
}
