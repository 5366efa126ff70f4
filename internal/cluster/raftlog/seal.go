package raftlog

import "queend"

// Seal is log.Log.Seal for the entries so far, including those that later ones have replaced.
func (l *Log) Seal() error { return l.wal.Seal() }

// PassesSeal reports whether compacting the entries through a committed record would drop all that is sealed.
func (l *Log) PassesSeal(lsn queend.LSN) bool {
	index := l.IndexThrough(lsn)
	l.mu.RLock()
	at := l.contents.clamped(index).position
	l.mu.RUnlock()
	return l.wal.PassesSeal(at)
}

// HoldsSealed reports whether a file with sealed entries is left. It never waits.
func (l *Log) HoldsSealed() bool { return l.wal.HoldsSealed() }
