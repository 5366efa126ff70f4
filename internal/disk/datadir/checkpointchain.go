package datadir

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

// Chain is a base followed by its deltas, which together give the state at one LSN.
type Chain struct{ Files []CheckpointInfo }

func (c *Chain) Newest() *CheckpointInfo { return &c.Files[len(c.Files)-1] }

func (c *Chain) LSN() queend.LSN { return c.Newest().LSN }

// DeltaBytes is the size of all but the base.
func (c *Chain) DeltaBytes() (n int64) {
	for _, f := range c.Files[1:] {
		n += f.Size
	}
	return n
}

// FoundChains is the result of FindChains. Why[i] is the reason that the file Bad[i] is unusable.
type FoundChains struct {
	Chains []Chain // oldest first
	Bad    []string
	Why    []error
	Serial uint64 // the highest serial seen
}

// Best returns the chain with the newest state. There must be at least one.
func (found *FoundChains) Best() *Chain {
	best := &found.Chains[0]
	for i := range found.Chains {
		if c := &found.Chains[i]; c.LSN() >= best.LSN() {
			best = c
		}
	}
	return best
}

// FindChains reads every checkpoint and joins them to chains. A chain ends
// before its first file that is damaged or missing.
func FindChains(dir string) (FoundChains, error) {
	var found FoundChains
	infos := map[uint64]CheckpointInfo{}
	for _, suffix := range []string{".base", ".delta"} {
		files, _, err := Numbered(dir, suffix)
		if err != nil {
			return found, fmt.Errorf("checkpoints: %w", err)
		}
		for n, e := range files {
			found.Serial = max(found.Serial, n)
			path := filepath.Join(dir, e.Name())
			info, err := readFrames(path, nil)
			if err == nil && (info.Serial != n || info.IsBase() != (suffix == ".base")) {
				err = fmt.Errorf("%w: checkpoint %s is another one's content", ErrDamaged, path)
			}
			switch {
			case errors.Is(err, errVersion):
				return found, fmt.Errorf("%w: %w", ErrFormat, err)
			case err != nil:
				found.Bad, found.Why = append(found.Bad, path), append(found.Why, err)
			default:
				infos[n] = info
			}
		}
	}
	found.join(infos)
	return found, nil
}

// join builds the chains. A file that no chain reaches is bad. So is the older of two deltas with
// the same predecessor, because its checkpoint had failed.
func (found *FoundChains) join(infos map[uint64]CheckpointInfo) {
	next := map[uint64]CheckpointInfo{}
	for _, serial := range slices.Sorted(maps.Keys(infos)) {
		info := infos[serial]
		if info.IsBase() {
			found.Chains = append(found.Chains, Chain{Files: []CheckpointInfo{info}})
			continue
		}
		if older, ok := next[info.Prev]; ok {
			found.Bad = append(found.Bad, older.Path)
			found.Why = append(found.Why, fmt.Errorf("checkpoint %s: checkpoint %d was made in its place", older.Path, serial))
		}
		next[info.Prev] = info
	}
	for i := range found.Chains {
		c := &found.Chains[i]
		for {
			info, ok := next[c.Newest().Serial]
			if !ok || info.Base != c.Files[0].Serial || info.LSN < c.LSN() {
				break
			}
			delete(next, c.Newest().Serial)
			c.Files = append(c.Files, info)
		}
	}
	// A base that failed may have kept its name while an earlier chain went on.
	// The next delta must extend the chain with the newest state, so that one is last.
	slices.SortFunc(found.Chains, func(a, b Chain) int { return cmp.Compare(a.Newest().Serial, b.Newest().Serial) })
	for _, info := range next {
		found.Bad = append(found.Bad, info.Path)
		found.Why = append(found.Why, fmt.Errorf("checkpoint %s: the one before it is missing", info.Path))
	}
}

// RemoveTemporaryCheckpoints deletes the files of unfinished checkpoints.
func RemoveTemporaryCheckpoints(dir string) error {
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
