package health

import "testing"

// observe shows a meter the same load for totalNs.
func observe(m *Meter, nowNs *int64, totalNs int64, l Load) {
	for endNs := *nowNs + totalNs; *nowNs < endNs; {
		*nowNs += 100 * ms
		m.Observe(*nowNs, l)
	}
}

func TestAPeriodHasAllWorkOfItsJobs(t *testing.T) {
	var m Meter
	nowNs := second
	observe(&m, &nowNs, second, Load{Done: Work{Requests: 1000}})
	job := Load{WritingBack: true, Done: Work{Requests: 1300}, InFlight: Work{Requests: 2}}
	observe(&m, &nowNs, second, job)
	if got := m.Take(nowNs).Backlog; got != [2]Writes{} {
		t.Errorf("without a backlog: %+v", got)
	}
	job.Backlogged = true
	observe(&m, &nowNs, 2*second, job)
	want := Writes{Work: Work{Requests: 302}, Count: 1, Ns: 2 * second}
	if got := m.Take(nowNs).Backlog; got != [2]Writes{1: want} {
		t.Errorf("during the job: %+v", got)
	}
	job.WritingBack = false
	observe(&m, &nowNs, 100*ms, job)
	if got := m.Take(nowNs).Backlog; got != [2]Writes{0: want} {
		t.Errorf("after the job: %+v", got)
	}
}

func TestAPeriodCountsOnlyBusyTime(t *testing.T) {
	var m Meter
	nowNs := second
	idle, reading := Load{Backlogged: true}, Load{Backlogged: true, Reading: true}
	observe(&m, &nowNs, second, Load{})
	observe(&m, &nowNs, 300*ms, idle)
	m.Begin(nowNs+20*ms, small, false)
	m.End(nowNs + 50*ms)
	observe(&m, &nowNs, 100*ms, idle)
	observe(&m, &nowNs, 200*ms, reading)
	nowNs += 5 * second // the process is paused
	observe(&m, &nowNs, 100*ms, reading)
	if got := m.Take(nowNs).Backlog[1]; got.Ns != 230*ms {
		t.Errorf("%+v", got)
	}
	observe(&m, &nowNs, 300*ms, reading)
	observe(&m, &nowNs, 600*ms, idle)
	if got := m.Take(nowNs).Backlog; got != [2]Writes{} {
		t.Errorf("an idle disk is still judged by %+v", got)
	}
}
