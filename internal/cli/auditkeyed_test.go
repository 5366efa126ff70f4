package cli

import "testing"

func TestCommandsThatChangeKeysLocksAndTimersAreAudited(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	for _, step := range [][2]string{
		{"kv put n k 1 -forever", "kv.put"}, {"kv incr n k -forever", "kv.incr"}, {"kv delete n k -yes", "kv.delete"},
		{"lock acquire l -ttl 1h", "lock.acquire"}, {"lock release l -force -yes", "lock.release"},
		{"timer schedule q k 1 -delay 1h", "timer.schedule"}, {"timer cancel q k -yes", "timer.cancel"},
	} {
		s.do(step[0])
		s.contains(s.do("audit -action "+step[1]), step[1])
	}
}
