package agent

import (
	"reflect"

	"go.uber.org/zap"

	etcdsettings "twok/internal/etcd/settings"
)

// Remembered returns the settings that the etcd of a data directory had when its agent last took
// any, or nil. The check data-dir reports a state file that cannot be read.
func Remembered(dataDir string) *etcdsettings.Etcd {
	d, _ := readStateFile(dataDir)
	return d.Etcd
}

// saveEtcdSettings keeps etcd's settings for a start of the agent while etcd is down.
func (a *Agent) saveEtcdSettings() {
	err := a.stateFile.update(func(d *savedState) bool {
		changed := a.cfg().EtcdToSave != nil && !reflect.DeepEqual(d.Etcd, a.cfg().EtcdToSave)
		if changed {
			d.Etcd = a.cfg().EtcdToSave
		}
		return changed
	})
	if err != nil {
		a.log.Warn("etcd's settings could not be stored", zap.Error(err))
	}
}
