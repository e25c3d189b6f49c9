{{- /* The nodes read a file for each key of this Secret. The keys are the flags of 'clade alert set'. */}}
{{- $alerts := .Values.alerts | default dict }}
{{- $given := dict }}
{{- range $name, $value := omit $alerts "secret" }}
{{- if $value }}{{ $_ := set $given (kebabcase $name) $value }}{{ end }}
{{- end }}
{{- if and (or $given $alerts.secret) (not .Values.machines) }}
{{- fail "alerts needs machines. For nodes outside Kubernetes, run: clade alert set" }}
{{- else if and $given $alerts.secret }}
{{- fail "alerts: set either secret or the other values, not both" }}
{{- else if $given }}
apiVersion: v1
kind: Secret
metadata:
  name: clade-alerts
  namespace: {{ .Release.Namespace }}
data:
  {{- range $key, $value := $given }}
  {{ $key }}: {{ b64enc $value }}
  {{- end }}
{{- end }}
