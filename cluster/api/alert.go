package api

// Alerts says where the cluster's alerts go, and whether they arrive. It contains no secrets.
type Alerts struct {
	Targets []AlertTarget `json:"targets"`
	Mail    *AlertMail    `json:"mail,omitempty" doc:"Missing if no mail is sent"`
	Open    []OpenAlert   `json:"open" doc:"The alerts whose cause still exists"`

	MutedUntilMs int64 `json:"muted_until_ms,omitempty" doc:"Missing unless alerts are muted"`
}

// AlertTarget is one way in which the cluster reaches its operator.
type AlertTarget struct {
	Kind    string `json:"kind" doc:"webhook, mail, heartbeat, or notify for the command in config.toml"`
	To      string `json:"to" doc:"The recipients, the nodes that have a command, or a URL without its secret parts"`
	Pending int    `json:"pending" doc:"Alerts that have yet to be delivered"`
	SentMs  int64  `json:"sent_ms,omitempty" doc:"When an alert was last delivered"`
	Error   string `json:"error,omitempty" doc:"Why deliveries fail"`
}

// AlertMail has the settings of alerts by mail, without the password.
type AlertMail struct {
	To     []string `json:"to"`
	From   string   `json:"from"`
	Server string   `json:"server"`
	TLS    string   `json:"tls"`
	User   string   `json:"user,omitempty"`
}

// OpenAlert is an alert that is repeated daily until its cause is gone.
type OpenAlert struct {
	Key     string `json:"key"`
	What    string `json:"what"`
	BeganMs int64  `json:"began_ms"`
}

// AlertsUpdate changes the settings that are present. An empty value removes a setting.
type AlertsUpdate struct {
	Webhook   *string `json:"webhook,omitempty" doc:"URL of an ntfy topic, or of a Slack-compatible receiver"`
	Heartbeat *string `json:"heartbeat,omitempty" doc:"URL that is called every 30 s while the cluster serves"`

	MailTo       *string `json:"mail_to,omitempty" doc:"Separated by commas. Empty: remove all mail settings"`
	MailFrom     *string `json:"mail_from,omitempty" doc:"Default: the user if that is an address, or else a recipient"`
	SMTP         *string `json:"smtp,omitempty" doc:"The mail server, as host or host:port. The default port is 587"`
	SMTPTLS      *string `json:"smtp_tls,omitempty" doc:"starttls (the default), tls (that on port 465) or none"`
	SMTPUser     *string `json:"smtp_user,omitempty"`
	SMTPPassword *string `json:"smtp_password,omitempty" doc:"Needed again when the server changes"`
	SMTPCACert   *string `json:"smtp_ca_cert,omitempty" doc:"The authority of the server's certificate, as PEM"`

	MuteSeconds *int64 `json:"mute_seconds,omitempty" doc:"Send no alerts for this long, up to 7 days. 0 ends a mute"`
}

// AlertTest is the outcome of a test message to one target.
type AlertTest struct {
	Kind  string `json:"kind" doc:"As in a target"`
	To    string `json:"to,omitempty" doc:"The recipient of a mail"`
	Node  string `json:"node" doc:"The node that sent it"`
	Error string `json:"error,omitempty" doc:"Missing if the receiver accepted the message"`
}

// AlertTestRequest asks for test messages.
type AlertTestRequest struct {
	AllNodes bool `json:"all_nodes,omitempty" doc:"Send one from each running node, not only from the first that can"`
}
