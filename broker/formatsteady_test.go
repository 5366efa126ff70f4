package broker

import "queend/internal/state"

// steadyInventory is the part of an inventory that format 5 adds. It is empty for earlier formats.
func steadyInventory(*state.State) (lines []string) { return lines }

// populateFormat5 stores what format 5 adds, under names that end with a stage.
func (r *rig) populateFormat5(string) {}
