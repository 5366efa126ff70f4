package api

import (
	"cmp"
	"encoding"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"queend/client"
	"queend/test/harness"
)

// clientSchemas has, for a schema of openapi.json, the type of package client that is encoded as it or decoded
// from it. The types of its fields are compared with the schemas of their members.
var clientSchemas = map[string]any{
	"AckAnswer":           client.Acked{},
	"AckBody":             client.Ack{},
	"AuditPage":           client.AuditPage{},
	"BacklogPage":         client.BacklogPage{},
	"OffloadPage":         client.OffloadStatus{},
	"BucketPage":          client.BucketStatus{},
	"BulkReplayBody":      client.BulkReplay{},
	"CancelledJob":        client.Job{},
	"ConfigureAnswer":     client.Configured{},
	"DeadLettersAnswer":   client.DeadLetters{},
	"DiagnosisPage":       client.Diagnosis{},
	"EphemeralAck":        client.EphemeralAck{},
	"EphemeralDepth":      client.EphemeralDepth{},
	"EphemeralMessage":    client.EphemeralMessage{},
	"EphemeralOutcome":    client.EphemeralOutcome{},
	"EphemeralQueue":      client.EphemeralQueue{},
	"FetchEntry":          client.Position{},
	"FetchedEntry":        client.Fetched{},
	"FlowKeys":            client.FlowKeyPage{},
	"FlowPolicy":          client.FlowPolicy{},
	"FlowStatus":          client.Flow{},
	"FoundEntry":          client.FoundOffset{},
	"GroupPartitionsPage": client.PartitionPage{},
	"GroupPaused":         client.PauseState{},
	"GroupQueue":          client.GroupOnQueue{},
	"GroupRow":            client.Group{},
	"Identity":            client.Identity{},
	"ImportBody":          client.Import{},
	"Imported":            client.Imported{},
	"JobPage":             client.JobPage{},
	"KeyCount":            client.KVNamespace{},
	"KvAnswer":            client.PreconditionError{},
	"KvListing":           client.KVQuery{},
	"KvOperation":         client.KVOp{},
	"KvPage":              client.KVPage{},
	"KvResult":            client.KVResult{},
	"LeasesPage":          client.LeasePage{},
	"LettersReplayed":     client.Replay{},
	"LockHolder":          client.LockHolder{},
	"LockResult":          client.Permit{},
	"MaintenancePage":     client.Maintenance{},
	"Membership":          client.Membership{},
	"MessageSkipped":      client.Skipped{},
	"MessagesAnswer":      client.SearchPage{},
	"OffsetEntry":         client.Moment{},
	"OverviewPage":        client.Overview{},
	"PeekedTimer":         client.Timer{},
	"PopAnswer":           client.Claimed{},
	"PositionOperation":   client.GroupPosition{},
	"PushResult":          client.Pushed{},
	"PushedItem":          client.Item{},
	"QueriesPage":         client.StreamQueryPage{},
	"QueueDetailPage":     client.QueueDetail{},
	"QueueErased":         client.Erased{},
	"ErasureStatus":       client.ErasureStatus{},
	"ErasingMember":       client.ErasingMember{},
	"QueuePurged":         client.Purged{},
	"QueueRow":            client.Queue{},
	"QueueSought":         client.Moved{},
	"RaftMembersPage":     client.Cluster{},
	"ReplayBody":          client.SingleReplay{},
	"SetAsideRecord":      client.SetAside{},
	"SkipRequest":         client.Skip{},
	"SwitchesBody":        client.SwitchChange{},
	"SwitchesPage":        client.Switches{},
	"TimerOperation":      client.TimerOp{},
	"TimerPage":           client.TimerPage{},
	"TimerQueue":          client.TimerQueue{},
	"TimerResult":         client.TimerResult{},
	"TimersCancelled":     client.TimersCancelled{},
	"TxnResult":           client.Transacted{},
	"WorkersPage":         client.WorkerPage{},
	"WorkloadRow":         client.Work{},
}

// notJSON lists the structs of package client that never pass through encoding/json as they are.
const notJSON = `AuditQuery BacklogQuery Client Committed Config ConsumeOptions Error Health Lock PartitionQuery Pop
	EphemeralPop FlowKeyQuery JobQuery JobRef QueueConfig QueueErase QueuePurge Search Seek Subscription TimerQuery
	Task TaskHandler TimerSelection Transaction WorkQuery`

// clientFields collects the members of client types, and whether some schema of the type has each of them. A type
// may serve several routes, and then has the members of all.
type clientFields struct {
	all, known map[string]bool // by type and member
	seen       map[string]bool // names of types
}

func (c *clientFields) compare(owner string, t reflect.Type, schema *openapi3.Schema) {
	switch reflect.New(t).Interface().(type) {
	case json.Unmarshaler, encoding.TextUnmarshaler:
		return
	}
	switch t.Kind() {
	case reflect.Pointer:
		c.compare(owner, t.Elem(), schema)
	case reflect.Slice:
		if schema.Items != nil {
			c.compare(owner, t.Elem(), schema.Items.Value)
		}
	case reflect.Struct:
		c.compareStruct(cmp.Or(t.Name(), owner), t, schema)
	}
}

func (c *clientFields) compareStruct(owner string, t reflect.Type, schema *openapi3.Schema) {
	c.seen[owner] = true
	for f := range t.Fields() {
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && tag == "" {
			c.compare(owner, f.Type, schema)
			continue
		}
		if !f.IsExported() || tag == "-" {
			continue
		}
		member := owner + "." + f.Name
		c.all[member] = true
		for name, property := range schema.Properties {
			// A field without a tag is only decoded, and encoding/json ignores case then.
			if name == tag || tag == "" && strings.EqualFold(name, f.Name) {
				c.known[member] = true
				c.compare(member, f.Type, property.Value)
			}
		}
	}
}

func TestTheTypesOfTheClientHaveTheNamesOfTheOpenAPIDocument(t *testing.T) {
	harness.SkipUnderRace(t)
	doc, err := openapi3.NewLoader().LoadFromData(openAPIDocument)
	if err != nil {
		t.Fatal(err)
	}
	fields := clientFields{all: map[string]bool{}, known: map[string]bool{}, seen: map[string]bool{}}
	for name, value := range clientSchemas {
		schema := doc.Components.Schemas[name]
		if schema == nil {
			t.Fatalf("openapi.json has no schema %s", name)
		}
		fields.compare("", reflect.TypeOf(value), schema.Value)
	}
	for member := range fields.all {
		if !fields.known[member] {
			t.Errorf("client.%s has a JSON name that its schema lacks", member)
		}
	}
	for _, name := range clientStructs(t) {
		if fields.seen[name] == slices.Contains(strings.Fields(notJSON), name) {
			t.Errorf("client.%s must be either in clientSchemas or in notJSON", name)
		}
	}
}

// clientStructs returns the names of the exported structs of package client.
func clientStructs(t *testing.T) (names []string) {
	t.Helper()
	paths, err := filepath.Glob("../client/*.go")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no files of package client: %v", err)
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.TypeSpec); ok && spec.Name.IsExported() {
				if _, ok := spec.Type.(*ast.StructType); ok {
					names = append(names, spec.Name.Name)
				}
			}
		}
	}
	return names
}
