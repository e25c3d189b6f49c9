{{- if or .Values.api .Values.interface }}
{{- if not (and .Values.api .Values.interface) }}
{{- fail "set both api and interface, as in: --set interface=eth1 --set 'api={https://10.0.0.1:7772,https://10.0.0.2:7772}'" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: clade
  namespace: {{ .Release.Namespace }}
data:
  {{- include "clade.config" . | nindent 2 }}
{{- end }}
