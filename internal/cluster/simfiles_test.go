package cluster

import (
	"os"

	"queend"
	"queend/internal/backup/fsck"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/log"
)

// simVerifyEvery is how many checks of the files share one of the whole directory, which takes longest.
const simVerifyEvery = 16

// checkIncoming is called when a job starts. It checks that a snapshot is a whole replica by the time that
// Raft has accepted it (CL13).
func (p *simProcess) checkIncoming() {
	if c := p.core; c != nil && c.receiver.installing && c.disk.log.Base().Index < c.applied {
		_, _, _, err := raftlog.Verify(datadir.RaftLog(c.dir.Incoming()))
		p.sim.check(err == nil, "CL13: Raft on %v has heard of a snapshot before it is complete: %v", p, err)
	}
}

// checkFiles follows each step of a storage job, and checks that no file is ahead of what it rests on.
func (p *simProcess) checkFiles() {
	s, dir := p.sim, datadir.Dir{Path: p.core.disk.replica}
	p.seen.filesChanged = false
	var journalEnd datadir.JournalPosition
	scanned, err := log.Scan(dir.Journal(), func(g log.Group) error {
		for at, raw := range g.Records() {
			tag, _, err := datadir.DecodeJournalRecord(raw)
			if journalEnd = at; err != nil {
				return err
			}
			s.check(tag <= s.causes.lsn, "CL9: %v has written a local record before record %d is committed", p, tag)
		}
		return nil
	})
	s.checkNoError(err, "reading the storage journal")
	journalEnd = max(journalEnd, max(scanned.First, 1)-1) // an empty one begins after its position

	found, err := datadir.FindChains(dir.Checkpoints())
	if !s.checkNoError(err, "reading the checkpoints") {
		return
	}
	dropped, covered := p.core.disk.log.Base().LSN, queend.LSN(1<<64-1)
	for _, chain := range found.Chains {
		newest := chain.Newest()
		s.check(newest.Durable <= s.causes.lsn, "CL10: %v has named a checkpoint before record %d is committed", p, newest.Durable)
		s.check(newest.Serial <= uint64(journalEnd), "CL10: %v has named a checkpoint before its cut is in the journal", p)
		format, err := datadir.ReadFormat(dir.Path)
		s.check(err == nil && format == datadir.FormatVersion, "CL25: %v has format %d (%v)", p, format, err)
		_, err = datadir.ReadCheckpoint(newest.Path, func(entry []byte) error {
			if entry[0] == state.KindPageSnapshot {
				s.reach("checkpoints with pages")
			}
			return nil
		})
		s.checkNoError(err, "reading a checkpoint")
		covered = min(covered, newest.LSN)
	}
	if len(found.Chains) <= 2 { // a third is about to be deleted
		s.check(dropped <= covered, "CL10: %v has dropped the log through record %d, but a checkpoint chain ends with %d", p, dropped, covered)
	}

	if p.seen.fileChecks++; s.scripted || p.seen.fileChecks%simVerifyEvery == 0 {
		image := p.copyDir()
		s.checkNoError(fsck.Verify(image, func(d fsck.Damage) {
			s.check(d.Moot, "CL10: %v would not start after a crash: %s: %s", p, d.File, d.Text)
		}), "verifying a directory")
		s.checkNoError(os.RemoveAll(image), "deleting a directory")
	}
}
