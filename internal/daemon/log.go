package daemon

import (
	"fmt"
	"os"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"twok/internal/redact"
)

// Log writes a JSON object a line to stderr, as etcd does. Its level follows the setting log-level.
type Log struct {
	*zap.Logger
	level zap.AtomicLevel
}

// NewLog makes a command's log.
func NewLog(v Values) (*Log, error) {
	first, err := levelOf(v)
	if err != nil {
		return nil, err
	}
	level := zap.NewAtomicLevelAt(first)
	format := zap.NewProductionEncoderConfig()
	format.EncodeTime = func(t time.Time, e zapcore.PrimitiveArrayEncoder) {
		e.AppendString(t.UTC().Format("2006-01-02T15:04:05.000Z"))
	}
	out := zapcore.Lock(zapcore.AddSync(redact.Writer(os.Stderr)))
	log := zap.New(zapcore.NewCore(zapcore.NewJSONEncoder(format), out, level))
	return &Log{log.Named("twok"), level}, nil
}

func levelOf(v Values) (zapcore.Level, error) {
	level, err := zapcore.ParseLevel(v.String(logLevel))
	if err != nil {
		return level, fmt.Errorf("--%s: %w", logLevel, err)
	}
	return level, nil
}
