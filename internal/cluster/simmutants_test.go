package cluster

// simMutant breaks a rule by replacing text in the product's files.
type simMutant struct {
	name  string
	edits []simEdit
}

// simEdit replaces the only occurrence of old in a file, whose path is relative to this package.
type simEdit struct{ file, old, new string }

const (
	simReplicaFile  = "../broker/replica.go"
	simEngineFile   = "../engine/replica.go"
	simJournalFile  = "../disk/datadir/journal.go"
	simMarkFile     = "raftlog/endmark.go"
	simShipFiles    = "../backup/ship"
	simOffloadFiles = "../backup/offload"
	simRestoreDir   = "../backup/restore/"
	simScrubFile    = "../store/scrub.go"
	simRetireRule   = "t != nil && t.term != 0 && (t.term != c.term || !c.leads()) {"
	simProposeRule  = "if t == nil || t.term == 0 || t.retired() {"
)

var simMutants = []simMutant{
	{"CL3 acknowledge before the sync", []simEdit{
		{"storage.go", "c.disk.writes = append(c.disk.writes, m)", `c.disk.writes = append(c.disk.writes, m)
			for _, r := range m.Responses { if r.GetTo() != c.self { c.send(r) } }`},
	}},
	{"CL3 store the vote only with a new term", []simEdit{{"storage.go", "if w.vote != stored {", "if w.vote.Term != stored.Term {"}}},
	{"CL3 ask for votes before the own is stored", []simEdit{
		{"core.go", "c.disk.unsent = append(c.disk.unsent, m)", "c.host.send(c.peers.addressOf(to), m)"},
	}},
	{"CL3 skip the write of a vote in a known term", []simEdit{{"storage.go", "&& w.vote == stored {", "&& w.vote.Term == stored.Term {"}}},
	{"CL3 speak in a term before it is stored", []simEdit{{"core.go", "case m.GetTerm() <= c.disk.vote.Term ||", "case m.GetType() != raftpb.MsgVote || m.GetTerm() <= c.disk.vote.Term ||"}}},
	{"CL3 store entries before their term", []simEdit{
		{"storage.go", "if w.vote != stored {", `if appends && !w.snapshot { if err := log.Append(w.entries, w.commit); err != nil { return nil, err }; appends = false }
			if w.vote != stored {`},
	}},
	{"CL3 the leader counts itself before its sync", []simEdit{
		{"storage.go", "c.disk.writes = append(c.disk.writes, m)", `c.disk.writes = append(c.disk.writes, m)
			for _, r := range m.Responses { if r.GetType() == raftpb.MsgAppResp && r.GetTo() == c.self { c.send(r) } }`},
	}},
	{"CL3 change the members before the commit index is stored", []simEdit{{"storage.go", "if d.log.Commit() < e.GetIndex() {", "if false {"}}},
	{"CL4 plan before the whole log is applied", []simEdit{{"tenure.go", " || !k.committedWholeLog()", ""}}},
	{"CL5 propose a batch in a later term", []simEdit{
		{"core.go", simRetireRule, `t != nil && t.term != 0 && !c.leads() { t.inFlight = nil }
			if t := c.tenure; t != nil && t.term != 0 && c.leads() { t.term = c.term } else if false {`},
		{"propose.go", simProposeRule, "if t == nil || t.term == 0 || t.retired() || !k.leads() {"},
	}},
	{"CL6 waits outlive the lead", []simEdit{
		{"core.go", simRetireRule, "t != nil && len(t.inFlight) == 0 && " + simRetireRule},
		{"propose.go", simProposeRule, "if t == nil || t.term != k.term || t.retired() || !k.leads() {"},
	}},
	{"CL6 keep the memory", []simEdit{
		{"tenure.go", "case t.retired():", `case t.retired() && t.term != 0 && !k.receiver.installing:
			t.stream.err, t.stream.leading, t.stream.rounds = nil, false, readRounds{}
			t.stream.Applied(t.stream.Last())
			t.term, t.serving, t.inFlight = 0, false, nil
		case t.retired():`},
	}},
	{"CL6 ignore a refused proposal", []simEdit{{"propose.go", "\t\tt.stream.retire()\n", ""}}},
	{"CL7 a follower expires messages", []simEdit{
		{"../queue/retention/plan.go", "if !svc.engine.Plans() {\n\t\tstart", "if false {\n\t\tstart"},
		{
			"../queue/retention/plan.go", "if svc.engine.Plans() {\n\t\tsvc.engine.CommitWithTime",
			"if true {\n\t\tsvc.engine.CommitWithTime",
		},
		{"../queue/retention/plan.go", "if svc.engine.Plans() {\n\t\t\tnow", "if true {\n\t\t\tnow"},
	}},
	{"CL9 write a local record before the one that it follows", []simEdit{
		{simJournalFile, "j.replicated.Wait(context.Background(), tag)", "j.replicated.Wait(context.Background(), tag&0)"},
		{simJournalFile, "tagOf(j.held[0]) <= durable", "durable >= 0"},
	}},
	{"CL10 name a checkpoint before the logs are durable", []simEdit{{"../store/checkpoint.go", "return last, cp.engine.Local.Sync()", "return last, nil"}}},
	{"CL10 drop the log of the older checkpoint chain", []simEdit{
		{"../store/checkpoint.go", "cp.covered = older.LSN", "cp.covered = cp.chains[1].Newest().LSN"},
	}},
	{"CL10 delete a segment file before the journal is durable", []simEdit{
		{"../store/merge.go", "mg.engine.Local.Sync(), ", ""},
		{"../engine/local.go", "return l.engine.Replica.Journal.Durable()", "return l.engine.Replica.Journal.Last()"},
	}},
	{"CL10 give out a backup before it is committed", []simEdit{{"../store/backup.go", "s.engine.AwaitSynced(lsn); err", "s.engine.AwaitSynced(0); err"}}},
	{"CL11 forget ids by the own clock", []simEdit{{simEngineFile, "return e.State.LastTimestamp\n", "return e.Config.Now()\n"}}},
	{"CL13 tell Raft of a snapshot before it is a replica", []simEdit{
		{"snapshot.go", "\tif err := raftlog.Create(datadir.RaftLog(c.dir.Incoming()), base)", `c.step(r.address, r.message)
			if err := raftlog.Create(datadir.RaftLog(c.dir.Incoming()), base)`},
	}},
	{"CL14 take the second entry for committed with the first", []simEdit{
		{"propose.go", "lsn >= t.inFlight[0] {", "lsn >= t.inFlight[0] {\nlsn = t.inFlight[len(t.inFlight)-1]"},
	}},
	{"CL14 no ReadIndex", []simEdit{{"stream.go", "round = s.rounds.begun + 1", ""}}},
	{"CL14 reuse a round begun before the look", []simEdit{{"stream.go", "round = s.rounds.begun + 1", "round = s.rounds.done + 1"}}},
	{"CL15 own clock plus margin", []simEdit{
		{simReplicaFile, "max(wall-e.WallNow(), 0)", "max(e.Config.Now()-e.WallNow(), 0)"},
		{simReplicaFile, "MoveLeases(last, r.step+margin)", "MoveLeases(last, margin)"},
	}},
	{"CL15 a step during an election counts as time", []simEdit{{"clock.go", "lead = expected", ""}}},
	{"CL15 follow the own clock", []simEdit{{"clock.go", "SetWall(w.majority())", "SetWall(w.leadOf(w.self))"}}},
	{"CL15 leases are not moved", []simEdit{{simReplicaFile, "r.Consumer.MoveLeases(last, r.step+margin)", "_ = last"}}},
	{"CL15 serve before the moves commit", []simEdit{{"tenure.go", " && t.stream.Durable() >= t.moved", ""}}},
	{"CL15 leave the step of the clock out of the log", []simEdit{{simReplicaFile, "r.moved = e.Log.Last() > before", "_ = before"}}},
	{"CL15 permits are not moved", []simEdit{{simReplicaFile, "r.Locks.MovePermits(last, r.step+margin)", ""}}},
	{"CL16 grant a lease that is over", []simEdit{{simEngineFile, "ended = e.Now() >= leaseEnd", ""}}},
	{"CL16 call a lease over without a timestamp", []simEdit{
		{"../queue/consume/lease.go", "CommitWithTime(rec)\n\t})\n\treturn Renewal",
			"Commit(rec)\n\t})\n\treturn Renewal"},
	}},
	{"CL21 promote a learner that has no state", []simEdit{{"changes.go", "if !m.Voter && ch.learnerCaughtUp(m.ID) &&", "if !m.Voter &&"}}},
	{"CL21 promote before the predecessor is removed", []simEdit{{"changes.go", "case ch.members.find(m.Replaces).ID != 0:", "case false:"}}},
	{"CL22 run an old copy", []simEdit{{"guards.go", "if index > g.lastIndex {", "if false {"}}},
	{"CL23 vote at once after a start", []simEdit{{"guards.go", "if !g.cautious {", "if true {"}}},
	{"CL23 trust the end mark after a power cut", []simEdit{{simMarkFile, `m.Boot != "" && m.Boot == l.machine.Boot`, "true"}}},
	{"CL23 trust the end mark of a copy", []simEdit{{simMarkFile, "< stampDelay", "< 1<<62"}}},
	{"CL23 vouch before catching up", []simEdit{{"guards.go", "!g.cautious && !log.Whole()", "!log.Whole()"}}},
	{"CL27 lead with another key", []simEdit{{"shared.go", `return sh.members.KeyFingerprint == "" ||`, "return true ||"}}},
	{"CL28 a hung disk is no trouble", []simEdit{{"fitness.go", "case f.hung():", "case false:"}}},
	{"CL28 one full disk refuses pushes", []simEdit{{"room.go", "roomy < rm.members.majority() ||", "roomy >= 0 ||"}}},
	{"CL28 a full member hears of no deletion", []simEdit{{"room.go", " && !rm.mayShrink(p)", ""}}},
	{"CL29 a reload forgets a failed flush", []simEdit{{"fitness.go", "case t.knowsFailure ||", "case true ||"}}},
	{"CL30 repeat the entries at each read", []simEdit{{"guards.go", "g.since(p.sentAt) < probePause", "false"}}},
	{"CL32 stay full after the release", []simEdit{{"fitness.go", " && !f.disk.released", ""}}},
	{"FL25 a new leader keeps the buckets that it had as a follower", []simEdit{{simReplicaFile, "r.delivery.EmptyBuckets()", ""}}},
	{"FL39 leave the priorities and lifetimes out of a checkpoint", []simEdit{{"../state/snapshot.go", "p.Queue.optionEnds[p.ID]; found {", "p.Queue.optionEnds[p.ID]; found && false {"}}},
	{"OS7 write a log object with Put", []simEdit{{"../backup/timeline/log.go", "t.Store.Create(", "t.Store.Put("}}},
	{"OS8 ship records before they are committed", []simEdit{
		{simShipFiles + "log.go", "svc.engine.Log.Wait(ctx, to.last)", "ctx.Err()"},
		{simShipFiles + "log.go", "svc.engine.AwaitSynced(to.last)", "nil"},
		// It would take each record that is not written yet for a gap, without end.
		{simShipFiles + "log.go", "case errors.Is(err, store.ErrNotInLog) && p.lastKey == 0:",
			"case err != nil: return engine.ErrRetired\ncase false:"},
	}},
	{"OS10 a deposed leader takes a longer log for a fork", []simEdit{{simShipFiles + "position.go", "svc.engine.AwaitAll(ctx); err", "ctx.Err(); err"}}},
	{"OS10 write without looking after a long absence", []simEdit{{simShipFiles + "log.go", "lookedAt >= restoreTime:", "lookedAt < 0:"}}},
	{"OS36 a deposed leader takes the first timeline for another backup", []simEdit{
		{simShipFiles + "origin.go", "svc.engine.AwaitAll(ctx)", "ctx.Err()"},
	}},
	{"OS39 keep a hint of a timeline that is not committed", []simEdit{
		{simShipFiles + "row.go", "SetShipped(0)", "SetShipped(t.Since - 1)"},
		{simShipFiles + "lag.go", "lsn <= svc.engine.Log.Durable()", "lsn+1 != 0"},
	}},
	{"OS11 a follower drops the log that is not shipped", []simEdit{
		{"cleanup.go", "\tindex := min(log.IndexThrough(droppable)", `if !cl.leads() { droppable = queend.LSN(cl.tenure.stream.droppable.Load()) }
			index := min(log.IndexThrough(droppable)`},
	}},
	{"OS11 a follower never learns what is shipped", []simEdit{{"reports.go", "t.replica.SetShipped(r.Shipped)", ""}}},
	{"OS16 a base reuses any part that is listed", []simEdit{{simShipFiles + "base.go", "if named[p] ||", "if true || named[p] ||"}}},
	{"OS16 delete the older parts that the oldest base names", []simEdit{{simShipFiles + "prune.go", "!named[part]", "(base < oldest.Number || !named[part])"}}},
	{"OS16 delete without the window", []simEdit{{simShipFiles + "prune.go",
		"svc.engine.Config.Objects.BackupDays*state.Day + restoreTime", "0*state.Day"}}},
	{"OS19 leave the cold runs out of a checkpoint", []simEdit{{"../state/snapshot.go", "cold := p.Cold(); len(cold) > 0 {", "cold := p.Cold(); false {"}}},
	{"OS20 commit the runs before the upload", []simEdit{
		{simOffloadFiles + "upload.go", "svc.upload(&o, data, int64(runs[0].Run.Pos)); err", "error(nil); err"},
		{simOffloadFiles + "upload.go", "\t}\n\treturn nil\n}\n\n// commitRuns", "}\nreturn svc.upload(&o, data, 0)\n}\n// commitRuns"},
	}},
	{"OS20 never retire an upload without runs", []simEdit{{simOffloadFiles + "cleanup.go", "o.Runs == 0 &&", "o.Runs == 0 && o.Bytes != 0 &&"}}},
	{"OS21 drop local payloads beyond the cold runs", []simEdit{
		{"../store/mergewriter.go", "start: p.LocalStart()}", "start: p.LocalStart() + queend.Offset(min(len(p.Cold()), 1))}"},
	}},
	{"OS21 flush no payload beyond the cold runs", []simEdit{
		{"../store/flush.go", "start: p.LocalStart(),", "start: p.LocalStart() + queend.Offset(min(len(p.Cold()), 1)),"},
	}},
	{"OS22 offload although a voter cannot read", []simEdit{{"bucket.go", "reads && len(a.othersThat(false)) == 0", "reads"}}},
	{"OS22 hand over before the others have checked", []simEdit{{"bucket.go", "a.since(a.bestAt) >= bucketGrace && ", ""}}},
	{"OS22 fail while the reports are on their way", []simEdit{{simOffloadFiles + ".go", "now-svc.lackingAt < reportsWait", "false"}}},
	{"OS25 a cut body is damage", []simEdit{{"../store/chunkfetch.go", "f.note(err)\n\t\treturn nil, ErrUnavailable", "return nil, errObjectMissing"}}},
	{"OS26 a pop that cannot read is empty", []simEdit{{"../queue/consume/pop.go", "p.failed = p.damageError(); p.failed", "p.failed"}}},
	{"OS28 a rewrite leaves out the first retained message", []simEdit{{"../store/objectwriter.go", "from = p.Start\n", "from = p.Start + 1\n"}}},
	{"OS29 retire before the log is shipped", []simEdit{{simOffloadFiles + "cleanup.go",
		"_, unpublished := svc.shipper.Publish(engine.WithTask(svc.engine.Tasks.Context, engine.TaskOffload), true)",
		"var unpublished error; _ = engine.Request"}}},
	{"OS29 delete without delay", []simEdit{{simOffloadFiles + "cleanup.go", " || o.RetiredAt >= horizon", ""}}},
	{"OS29 delete while the oldest base is older", []simEdit{{simShipFiles + "prune.go", "p.horizon = oldest.Began", "p.horizon = oldest.Began + 2*state.Day"}}},
	{"OS31 ignore the marks", []simEdit{{simOffloadFiles + "cleanup.go", "case o.Number <= shared.Through:", "case false:"}}},
	{"OS31 leave no mark after a fork", []simEdit{{simShipFiles + "lineage.go", "if l.Forked {", "if false {"}}},
	{"OS31 leave the mark of an heir unanswered", []simEdit{{simShipFiles + "lineage.go", "Through: lastThrough(marks), User", "User"}}},
	{"OS35 ship a restored node's log from its timeline on", []simEdit{
		{simShipFiles + "row.go", "t.Since = r.Left.LSN + 1", ""},
	}},
	{"OS35 ship a new node's log from its timeline on", []simEdit{{simShipFiles + "row.go", "t.Since = 1", ""}}},
	{"OS35 overlook that a parent has gone on", []simEdit{
		{simRestoreDir + "chain.go", "<= lastKey {", "<= lastKey+1<<40 {"},
	}},
	{"OS35 pass over a timeline without a base", []simEdit{
		{simRestoreDir + "chain.go", "if h.Unused {", "if len(h.bases) == 0 {"},
	}},
	{"OS35 a take-over leaves the fork", []simEdit{{simRestoreDir + "chain.go", "replaced = r.source.all", ""}}},
	{"OS36 start beside a writer", []simEdit{{simRestoreDir + "watch.go", "if grown {", "if grown && false {"}}},
	{"OS36 start empty while the bucket is down", []simEdit{
		{simRestoreDir + "survey.go", "nil, bucketError{err}", "nil, ctx.Err()"},
		{simRestoreDir + "automatic.go", "findBackup(ctx, a.Bucket, all); err", "(queend.ID{}), error(nil); err"},
	}},
	{"OS36 resume with a hold", []simEdit{{simRestoreDir + "replay.go", "if !r.Resume {", "if true {"}}},
	{"SQ14 leave the annotations out of a checkpoint", []simEdit{{"../state/snapshot.go", "if q.Annotations != nil {", "if false {"}}},
	{"P2 leave the leases of jobs unmoved after an election", []simEdit{
		{"../queue/consume/takeover.go", "job.Until += microseconds", ""},
	}},
	{"P2 leave the counts of jobs out of a checkpoint", []simEdit{
		{"../state/snapshotjobs.go", "left--", "left--; event.Spans[len(event.Spans)-1].Deliveries = 0"},
	}},
	{"P2 an expired lease settles a job", []simEdit{
		{"../queue/consume/joback.go", "return job.Holds(lease, now)", "return true"},
	}},
	{"P3 leave the open jobs out of the index after a start", []simEdit{
		{
			"../queue/delivery/jobobserve.go", "d.addSpan(p, g, x, span)\n\t\trestoreJobTrials",
			"_ = x; restoreJobTrials",
		},
	}},
	{"SQ27 store a message without its key", []simEdit{{"../queue/produce/send.go", "rec.Add(row)", ""}}},
	{"SQ38 completing a message completes those before it", []simEdit{
		{"../queue/consume/receipts.go", "cur.Inflight.Marks = cur.Marks().WithDone(x.offsets...)", "cur.Committed = slices.Max(x.offsets)"},
	}},
	{"SQ38 leave the marks out of the log", []simEdit{
		{"../state/eventcursor.go", "marks = decodeMarks(d)", "decodeMarks(d)"},
	}},
	{"OS40 leave the timers", []simEdit{
		{"../timer/cancelfor.go", "case c.matches(t.body.Partition):", "case false:"},
	}},
	{"OS40 purge without the prefix", []simEdit{{"../queue/erase/remove.go", "purge.Prefix = r.x.text", ""}}},
	{"OS41 leave the objects", []simEdit{{simOffloadFiles + "erased.go", "err = svc.rewrite(&o)", ""}}},
	{"OS42 rewrite no file", []simEdit{
		{simScrubFile, "x.listFiles, x.rewriteFiles,", "x.listFiles,"},
	}},
	{"OS42 keep the headers", []simEdit{{"../store/redact.go", "m.Headers, changed = nil, true", ""}}},
	{"OS42 do not wait until the log is dropped", []simEdit{{simScrubFile, " x.dropLog,", ""}}},
	{"OS42 count a member that is away as done", []simEdit{
		{"../queue/erase/status.go", "if m.Through < id {", "if m.Through < id && m.Reachable {"},
	}},
	{"OS42 keep the log for a member that is away", []simEdit{{"cleanup.go", " || log.HoldsSealed()", ""}}},
	{"OS42 keep the files that were set aside", []simEdit{
		{"erasure.go", "e.dir.RemoveErased(replica, through)", "[]string(nil), error(nil)"},
	}},
	{"T6 remove a timer after its message has committed", simEndLater("!f.recurs")},
	{"T21 move to the next slot after the message has committed", simEndLater("f.recurs")},
	{"X3 write the rows after their transaction has committed", []simEdit{
		{"../broker/riders.go", "planned.Add(rows, rows.Bytes)", `rows = nil
			defer func() { if err == nil { _, err = b.KV.Run(ctx, tenant, riders.KV) } }()`},
	}},
}

// simEndLater ends each firing f that meets a condition in a record of its own.
func simEndLater(condition string) []simEdit {
	const file = "../timer/fire.go"
	return []simEdit{
		{file, "import (", `import ("context"`},
		{file, "\t\tsvc.end(rec, f)\n", "if !(" + condition + ") { svc.end(rec, f) }\n"},
		{file, "return cmp.Or(err, refused)", `svc.engine.Log.Wait(context.Background(), svc.engine.Log.Last())
			svc.engine.Locked(func() {
				rec := svc.engine.Begin()
				for i := range step {
					if f := &step[i]; ` + condition + ` && svc.unchanged(f.stored) && !svc.heldBack() { svc.end(rec, f) }
				}
				svc.engine.Commit(rec)
			})
			return cmp.Or(err, refused)`},
	}
}
