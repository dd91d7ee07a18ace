package service

import (
	"farm/internal/namespace"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file finds the stored items of a namespace. A large item has a manifest of its chunks in
// place of its value.

// allItems is the version since which State.StoredItems yields every item.
const allItems = 0

func variableKey(name string) string    { return "v/" + name }
func declarationKey(name string) string { return "d/" + name }

// onlyAtVersion returns the Delta.At of a change that fits only one version of its namespace. At
// counts from 1, because 0 means any version.
func onlyAtVersion(version uint64) uint64 { return version + 1 }

// versionOf returns the version of a namespace, or 0 if the state does not know the namespace.
func versionOf(state *scheduler.State, name string) uint64 {
	if ns := state.Namespace(name); ns != nil {
		return ns.Version
	}
	return 0
}

// variableItems returns the items that are needed to read a variable: its own item and, if it
// shares memory, the item of the variable that holds the value.
func variableItems(state *scheduler.State, ns, name string) (list values.ItemList, version uint64) {
	item, version, ok := state.Stored(ns, variableKey(name))
	if !ok {
		return nil, 0
	}
	list = append(list, item)
	if item.Manifest != nil {
		return list, version // the item holds the value itself
	}
	if owner := namespace.Owner(item.Value); owner != "" {
		if ownerItem, ownerVersion, ok := state.Stored(ns, variableKey(owner)); ok {
			list = append(list, ownerItem)
			version = max(version, ownerVersion)
		}
	}
	return list, version
}

// mayHoldFunctions reports whether the item of a variable can contain function values. The value of
// a large variable is not in its item, so it always can.
func mayHoldFunctions(item record.Item) bool {
	return item.Manifest != nil || namespace.HoldsFunctions(item.Value)
}

// variablesWithFunctions returns the variables of a namespace that may hold functions, except for
// the variable with the given name. It never returns nil.
func variablesWithFunctions(state *scheduler.State, ns, except string) values.ItemList {
	list := values.ItemList{}
	state.StoredItems(ns, allItems, func(item record.Item, _ uint64) {
		if namespace.IsVariable(item.Key) && item.Key != variableKey(except) && mayHoldFunctions(item) {
			list = append(list, item)
		}
	})
	return list
}

// declarations returns the items of a namespace that are not variables.
func declarations(state *scheduler.State, ns string) (list values.ItemList) {
	state.StoredItems(ns, allItems, func(item record.Item, _ uint64) {
		if !namespace.IsVariable(item.Key) {
			list = append(list, item)
		}
	})
	return list
}
