package backup

import (
	"maps"
	"sync"

	"queend"
)

// logEnds remembers where the log objects of one timeline end, from the newest base on. Both jobs use it.
type logEnds struct {
	mu       sync.Mutex
	timeline queend.ID
	byKey    map[queend.LSN]logEnd
}

type logEnd struct {
	last queend.LSN
	size int64
}

func (l *logEnds) get(timeline queend.ID, key queend.LSN) (logEnd, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end, found := l.byKey[key]
	return end, found && l.timeline == timeline
}

func (l *logEnds) put(timeline queend.ID, key queend.LSN, end logEnd) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timeline != timeline {
		l.timeline, l.byKey = timeline, map[queend.LSN]logEnd{}
	}
	l.byKey[key] = end
}

func (l *logEnds) forgetBefore(key queend.LSN) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byKey, func(k queend.LSN, _ logEnd) bool { return k < key })
}
