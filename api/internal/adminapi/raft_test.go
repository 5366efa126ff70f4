package adminapi

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cluster"
)

func TestTheErrorTextOfAMemberIsADetail(t *testing.T) {
	s := &cluster.Status{Members: []cluster.MemberStatus{{ID: 2, Reachable: true, Problem: "write /data: I/O error"}}}
	assert.Equal(t, raftHealthOf(s, true).Problems[0].Problem, "write /data: I/O error")
	assert.Equal(t, raftHealthOf(s, false).Problems[0].Problem, "it has a problem, which queend cluster status names")
}

func TestAMemberThatCannotReadTheBucketIsNamedAndTheCauseIsADetail(t *testing.T) {
	s := &cluster.Status{Members: []cluster.MemberStatus{{ID: 2, Reachable: true, BucketError: "s3://orders: access denied"}}}
	assert.Equal(t, raftHealthOf(s, true).Problems[0].Problem, "it cannot read the bucket: s3://orders: access denied")
	assert.Equal(t, raftHealthOf(s, false).Problems[0].Problem, "it cannot read the bucket: queend cluster status says why")
}

func TestAMemberWithAFullMemoryIsNamed(t *testing.T) {
	s := &cluster.Status{Members: []cluster.MemberStatus{{ID: 2, Reachable: true, MemoryFull: true}}}
	assert.DeepEqual(t, raftHealthOf(s, false).Problems, []memberProblem{{2, "", "its memory is nearly full"}})
}
