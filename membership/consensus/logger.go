package consensus

import "fmt"

// logger is Raft's logger: warnings and errors become events, and fatal errors panic.
type logger struct{ lines []string }

const maxEvents = 64

func (l *logger) take() []string {
	out := l.lines
	l.lines = nil
	return out
}

func (l *logger) add(s string) {
	if len(l.lines) < maxEvents {
		l.lines = append(l.lines, s)
	}
}

func (l *logger) Debug(...any)                {}
func (l *logger) Debugf(string, ...any)       {}
func (l *logger) Info(...any)                 {}
func (l *logger) Infof(string, ...any)        {}
func (l *logger) Warning(v ...any)            { l.add("raft: " + fmt.Sprint(v...)) }
func (l *logger) Warningf(f string, v ...any) { l.add("raft: " + fmt.Sprintf(f, v...)) }
func (l *logger) Error(v ...any)              { l.add("raft: " + fmt.Sprint(v...)) }
func (l *logger) Errorf(f string, v ...any)   { l.add("raft: " + fmt.Sprintf(f, v...)) }
func (l *logger) Fatal(v ...any)              { panic("raft: " + fmt.Sprint(v...)) }
func (l *logger) Fatalf(f string, v ...any)   { panic("raft: " + fmt.Sprintf(f, v...)) }
func (l *logger) Panic(v ...any)              { panic("raft: " + fmt.Sprint(v...)) }
func (l *logger) Panicf(f string, v ...any)   { panic("raft: " + fmt.Sprintf(f, v...)) }
