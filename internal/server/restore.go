package server

import (
	"context"
	"time"

	"queend/internal/backup/restore"
	"queend/internal/disk/datadir"
)

// restoreOrRefuse keeps a single node from starting empty beside a backup (OS36). The end of the process may interrupt
// it at any point.
func (p *process) restoreOrRefuse() error {
	objects := &p.config.Broker.Objects
	if !objects.RestoreIfEmpty {
		if format, err := datadir.ReadFormat(p.config.Broker.Dir); format != 0 || err != nil {
			return err
		}
		return p.refuseBackup()
	}
	p.isEmpty.Store(true)
	defer p.isEmpty.Store(false)
	defer p.server.Restoring("")
	automatic := restore.Automatic{
		Bucket: objects.Store, Dir: p.config.Broker.Dir, Interval: time.Duration(objects.BackupSeconds) * time.Second,
		Log: p.logger, Now: time.Now, Sleep: time.Sleep, Progress: p.server.Restoring,
	}
	return automatic.Run(context.Background())
}

// refuseBackup is for a broker without data. It waits for the bucket, and fails if that has a backup.
func (p *process) refuseBackup() error {
	bucket := p.config.Broker.Objects.Store
	if bucket == nil {
		return nil
	}
	p.isEmpty.Store(true)
	defer p.isEmpty.Store(false)
	return restore.AwaitNoBackup(context.Background(), bucket, p.logger, func(pause time.Duration) {
		p.server.Await("the bucket, which fails; the cause is in the log")
		time.Sleep(pause)
	})
}
