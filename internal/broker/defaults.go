package broker

// MergesByDefault reports whether Configure.Merge should be set for a request that names no mode.
func (b *Broker) MergesByDefault() bool { return b.engine.Config.APIDefaults >= 2 }
