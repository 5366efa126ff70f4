package config

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"queend/internal/cluster"
)

// perMember lists the settings, besides paths, in which the members of a cluster may differ. Those
// that reach each other have a QUEEN_RAFT_TOKEN in common.
var perMember = []string{
	"PORT", "QUEEN_BIND_ADDR", "QUEEN_RAFT_LISTEN", "QUEEN_RAFT_TOKEN", "QUEEN_WAL_WRITER", "LOG_LEVEL", "QUEEN_LOG_JSON",
	"QUEEN_IN_CONTAINER", "QUEEN_OBJECT_USE_ROLE", "QUEEN_OBJECT_CACHE_MB", "QUEEN_OPEN_JOBS_MB",
	"QUEEN_BACKUP_STOP_S", "QUEEN_SKIP_SLEEPS",
	"QUEEN_OBJECT_RESTORE", // a member refuses it
}

func (s *Setting) isShared() bool {
	return !s.Path && !strings.HasSuffix(s.Name, FileSuffix) && !slices.Contains(perMember, s.Name)
}

// sharedName is the name of a setting's digest. Those of ephemeral queues have one together, because a member of
// 0.4.0 compares them under that name.
func (s *Setting) sharedName() string {
	const family = "QUEEN_EPHEMERAL_"
	if strings.HasPrefix(s.Name, family) {
		return family + "*"
	}
	return s.Name
}

// shared returns what a member compares with the others.
func (c *Config) shared() cluster.Settings {
	digests := cluster.Settings{}
	for _, v := range c.Effective("") {
		text := v.Text
		if v.Name == "DEFAULT_SUBSCRIPTION_MODE" {
			text = c.Broker.DefaultMode
		} else if v.Name == "QUEEN_OBJECT_URL" || v.Name == "QUEEN_OBJECT_ENDPOINT" {
			text = strings.TrimSuffix(text, "/")
		} else if !v.Secret {
			text = canonical(text)
		}
		// The other settings that follow the memory limit size buffers, and do not limit what can be stored durably.
		tuning := v.Source == FromMemoryLimit && v.Name != "QUEEN_KV_MAX_MB"
		if v.isShared() && v.Source != FromDefault && !tuning && text != canonical(v.Default) {
			if v.sharedName() != v.Name {
				text = v.Name + "=" + text
			}
			sum := sha256.Sum256([]byte(text))
			digests[v.sharedName()] ^= binary.BigEndian.Uint32(sum[:])
		}
	}
	return digests
}

// canonical returns one text for all spellings of a boolean, a number or a list.
func canonical(text string) string {
	if on, err := parseToggle(text); err == nil {
		return map[bool]string{true: "1", false: "0"}[on]
	}
	if n, ok := wholeNumber(text); ok {
		return strconv.FormatInt(n, 10)
	}
	return strings.Join(slices.Sorted(slices.Values(listItems(text))), ",")
}
