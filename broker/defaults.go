package broker

// MergesByDefault reports whether a configure request that names no mode is to set Configure.Merge.
func (b *Broker) MergesByDefault() bool { return b.engine.Config.APIDefaults >= 2 }
