package api

import (
	"queend"
	"queend/api/internal/adminapi"
)

type storedMessage struct {
	ID          queend.ID  `json:"id"`
	Transaction string     `json:"transactionId"`
	PartitionID queend.ID  `json:"partitionId"`
	Path        string     `json:"queuePath"`
	Queue       string     `json:"queue"`
	Partition   string     `json:"partition"`
	Status      string     `json:"status" enum:"pending processing completed dead_letter failed expired cancelled"`
	Trace       *queend.ID `json:"traceId"`
	Producer    *string    `json:"producerSub"`
	Created     moment     `json:"createdAt"`
	Lease       *moment    `json:"leaseExpiresAt"`
	Offset      int64      `json:"offset"`
	Data        anything   `json:"data"`
	Payload     anything   `json:"payload"`
	ReplayedAs  string     `json:"replayedAs,omitempty"`
	Headers     object     `json:"headers,omitempty"`
	OriginalID  string     `json:"originalId,omitempty"`
	OriginalTxn string     `json:"originalTransactionId,omitempty"`
	Priority    int64      `json:"priority,omitempty"`
	Expires     moment     `json:"expiresAt,omitempty"`
	Namespace   string     `json:"namespace"`
	Task        string     `json:"task"`
}

type listedMessage struct {
	storedMessage
	Hash        string  `json:"txnHash"`
	QueueStatus *string `json:"queueStatus"`
	Bus         struct {
		Consumed int `json:"consumedBy"`
		Groups   int `json:"totalGroups"`
	} `json:"busStatus"`
	Available bool `json:"payloadAvailable"`
	Segment   struct {
		Seq   uint64 `json:"seq"`
		Frame int64  `json:"frameIdx"`
	} `json:"segment"`
}

type messageMode struct {
	HasQueueMode bool   `json:"hasQueueMode"`
	Groups       int    `json:"busGroupsCount"`
	Type         string `json:"type" enum:"queue bus hybrid none"`
}

type messagesAnswer struct {
	Messages []listedMessage `json:"messages"`
	Mode     messageMode     `json:"mode"`
	Total    int             `json:"total"`
	Scanned  int             `json:"scanned,omitempty"` // only in a search, like Next
	Next     *string         `json:"nextAfter,omitempty"`
}

type messageGroup struct {
	Name     string `json:"name"`
	Group    string `json:"group"`
	Consumed bool   `json:"consumed"`

	Status string `json:"status" enum:"pending processing completed dead_letter not_for_group failed expired cancelled"`

	JobState  string    `json:"jobState,omitempty"`
	Attempts  int64     `json:"attempts,omitempty"`
	Retries   *int64    `json:"retryCount,omitempty"`
	LastError string    `json:"lastError,omitempty"`
	Replay    string    `json:"replayedAs,omitempty"`
	Letter    queend.ID `json:"deadLetterId,omitzero"`
	Lease     *moment   `json:"leaseExpiresAt"`
}

type messageAnswer struct {
	storedMessage
	Encrypted bool           `json:"isEncrypted"`
	Error     *string        `json:"errorMessage"`
	LastError string         `json:"lastError,omitempty"`
	Retries   int64          `json:"retryCount"`
	Groups    []messageGroup `json:"consumerGroups"`
	Mode      messageMode    `json:"mode"`
	Config    struct {
		LeaseTime  int64 `json:"leaseTime"`
		RetryLimit int64 `json:"retryLimit"`
		RetryDelay int64 `json:"retryDelay"`
		TTL        int64 `json:"ttl"`
		Priority   int64 `json:"priority"`
	} `json:"queueConfig"`
}

type deadLetterRow struct {
	ID          queend.ID `json:"id"`
	Transaction string    `json:"transactionId"`
	PartitionID queend.ID `json:"partitionId"`
	Queue       string    `json:"queue"`
	Partition   string    `json:"partition"`
	Group       string    `json:"consumerGroup"`
	Error       string    `json:"errorMessage"`
	LastError   string    `json:"lastError,omitempty"`
	Retries     int64     `json:"retryCount"`
	Data        anything  `json:"data"`
	Producer    *string   `json:"producerSub"`
	Created     moment    `json:"createdAt"`
	Failed      moment    `json:"failedAt"`
	Offset      int64     `json:"offset"`
	Enqueued    moment    `json:"enqueuedAt"`
	Attempts    int64     `json:"attempts"`
	Original    *string   `json:"originalProducerSub"`
	Headers     object    `json:"headers,omitempty"`
	OriginalID  string    `json:"originalId,omitempty"`
	OriginalTxn string    `json:"originalTransactionId,omitempty"`
	Priority    int64     `json:"priority,omitempty"`
	Encrypted   bool      `json:"isEncrypted,omitempty"`
}

type deadLettersAnswer struct {
	Messages []deadLetterRow     `json:"messages"`
	Page     adminapi.Pagination `json:"pagination"`
	Total    int                 `json:"total"`
	Count    int                 `json:"totalCount"`
}

type replayRefusal struct {
	Success bool   `json:"success,omitempty"`
	Result  string `json:"result,omitempty" enum:"maintenance"`
	Error   string `json:"error"`
	Code    string `json:"code,omitempty"`
	Removed bool   `json:"dlqRowRemoved,omitempty"`
}
