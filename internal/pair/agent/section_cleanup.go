package agent

import (
	"go.uber.org/zap"

	"twok/rejoin"
	"twok/walsurgery"
)

// discardOldWALs removes all replaced WALs but the newest. That is safe because the pair is whole
// and they are copies that this program made.
func (x *executor) discardOldWALs() error {
	if err := rejoin.Settle(x.cfg().DataDir); err != nil {
		return err
	}
	if _, err := walsurgery.Settle(x.log, x.cfg().walDir()); err != nil {
		return err
	}
	if _, err := walsurgery.SettleRewrite(x.log, x.cfg().walDir()); err != nil {
		return err
	}
	names, err := walsurgery.Replaced(x.cfg().walDir())
	if err != nil {
		return err
	}
	older := names[:max(len(names)-1, 0)]
	for _, name := range older {
		if err := walsurgery.Discard(name); err != nil {
			x.log.Warn("an older replaced WAL stays there", zap.Error(err))
			continue
		}
		x.log.Info("an older replaced WAL was removed, the pair is whole", zap.String("path", name))
	}
	return nil
}
