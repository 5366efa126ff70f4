package client

import "queend/api/wire"

// The client shares these types with the broker. Package wire describes them.
type (
	Ack              = wire.AckBody
	AckStatus        = wire.AckStatus
	Acked            = wire.AckAnswer
	AuditEntry       = wire.AuditEntry
	AuditPage        = wire.AuditPage
	BacklogPage      = wire.BacklogPage
	BucketStatus     = wire.BucketPage
	Cluster          = wire.RaftMembersPage
	ClusterMember    = wire.RaftMember
	Configured       = wire.ConfigureAnswer
	Diagnosis        = wire.DiagnosisPage
	DifferingSetting = wire.DifferingSetting
	EphemeralMessage = wire.EphemeralMessage
	EphemeralOutcome = wire.EphemeralOutcome
	Erased           = wire.QueueErased
	ErasingMember    = wire.ErasingMember
	ErasureStatus    = wire.ErasureStatus
	Fetched          = wire.FetchedEntry
	Finding          = wire.Finding
	FoundJobs        = wire.FoundJobs
	FoundOffset      = wire.FoundEntry
	Group            = wire.GroupRow
	GroupBacklog     = wire.GroupBacklog
	GroupPartition   = wire.PartitionStanding
	Head             = wire.HeadMessage
	Holder           = wire.Holder
	Identity         = wire.Identity
	Imported         = wire.Imported
	JSONText         = wire.JSONText
	Job              = wire.Job
	JobAttempt       = wire.JobAttempt
	JobCounts        = wire.JobCounts
	JobState         = wire.JobState
	Journal          = wire.Journal
	JournalEntry     = wire.JournalEntry
	KVNamespace      = wire.KeyCount
	KVQuery          = wire.KVListing
	Lease            = wire.LiveLease
	LeasePage        = wire.LeasesPage
	Loss             = wire.QueueLoss
	Maintenance      = wire.MaintenancePage
	Membership       = wire.Membership
	Moved            = wire.QueueSought
	OffloadStatus    = wire.OffloadPage
	Overview         = wire.OverviewPage
	Partition        = wire.QueuePartition
	PartitionPage    = wire.GroupPartitionsPage
	PauseState       = wire.GroupPaused
	Purged           = wire.QueuePurged
	Pushed           = wire.PushResult
	Queue            = wire.QueueRow
	QueueBacklog     = wire.QueueBacklog
	QueueDetail      = wire.QueueDetailPage
	Record           = wire.FetchRecord
	Replay           = wire.LettersReplayed
	SetAside         = wire.SetAsideRecord
	Skipped          = wire.MessageSkipped
	StreamQuery      = wire.StreamQuery
	StreamQueryPage  = wire.QueriesPage
	SwitchChange     = wire.SwitchesBody
	Switches         = wire.SwitchesPage
	TimerQueue       = wire.TimerQueue
	TimersCancelled  = wire.TimersCancelled
	Work             = wire.WorkloadRow
	Worker           = wire.GroupWorker
	WorkerPage       = wire.WorkersPage
)
