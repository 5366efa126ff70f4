package log

import (
	"fmt"
	"testing"

	"queend"
)

// BenchmarkCommit compares sequential synced commits of the direct writer, to preallocated and to
// growing files, with those of the tidwall writer. The package comment explains the difference.
func BenchmarkCommit(b *testing.B) {
	for _, size := range []int{400, 16 << 10, 1 << 20} {
		rec := make([]byte, size)
		for name, with := range map[string]Config{
			"spares": {Writer: WriterDirect, SparesAhead: 16}, "growing": {Writer: WriterDirect}, "tidwall": {Writer: WriterTidwall},
		} {
			b.Run(fmt.Sprintf("%d/%s", size, name), func(b *testing.B) {
				c := diskAt(b.TempDir()).c
				c.Writer, c.SparesAhead = with.Writer, with.SparesAhead
				l, _, err := Open(c, 0, nil)
				if err != nil {
					b.Fatal(err)
				}
				l.fillSpares(b)
				commit := func() {
					if err := l.Wait(b.Context(), l.Append(rec)); err != nil {
						b.Fatal(err)
					}
				}
				commit()
				b.SetBytes(int64(size))
				for n := 1; b.Loop(); n++ {
					commit()
					if n*size%(48<<20) < size { // drop as checkpoints do, so that files are reused
						b.StopTimer()
						l.Roll()
						commit()
						if err := l.DropThrough(l.Durable() - 1); err != nil {
							b.Fatal(err)
						}
						b.StartTimer()
					}
				}
				if err := l.Close(); err != nil {
					b.Fatal(err)
				}
			})
		}
	}
}

// BenchmarkAppendWait commits 300-byte records with various numbers of waiters per processor.
func BenchmarkAppendWait(b *testing.B) {
	for _, waiters := range []int{1, 100, 2000} {
		b.Run(fmt.Sprint(waiters), func(b *testing.B) {
			l, _, err := Open(diskAt(b.TempDir()).c, 0, func(queend.LSN, []byte) error { return nil })
			if err != nil {
				b.Fatal(err)
			}
			b.SetBytes(300)
			b.ReportAllocs()
			b.SetParallelism(waiters)
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if err := l.Wait(b.Context(), l.Append(make([]byte, 300))); err != nil {
						b.Error(err)
						return
					}
				}
			})
			s := l.Stats()
			b.ReportMetric(float64(s.Records)/float64(s.Groups), "records/group")
			if err := l.Close(); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// BenchmarkBoot reads records of 300 bytes in groups of 100.
func BenchmarkBoot(b *testing.B) {
	c := diskAt(b.TempDir()).c
	c.Sync, c.GroupBytes = SyncNever, 30500
	l, _, err := Open(c, 0, nil)
	if err != nil {
		b.Fatal(err)
	}
	const records = 200_000
	for range records {
		l.Append(make([]byte, 300))
	}
	if err := l.Close(); err != nil {
		b.Fatal(err)
	}
	b.SetBytes(records * 300)
	for b.Loop() {
		l, rec, err := Open(c, 0, func(queend.LSN, []byte) error { return nil })
		if err != nil || rec.Records != records {
			b.Fatal(err, rec)
		}
		if err := l.Close(); err != nil {
			b.Fatal(err)
		}
	}
}
