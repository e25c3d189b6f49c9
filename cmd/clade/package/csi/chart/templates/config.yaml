{{- $nvme := include "clade.nvme" . }}
{{- if and $nvme (not (or (include "clade.nvmeSecret" .) (.Values.nvme).from)) }}
{{- fail "the transport nvme needs nvme.secret, or for kernels without NVMe authentication: --set nvme.from=10.0.2.0/24" }}
{{- end }}
{{- if or .Values.machines .Values.api .Values.interface }}
{{- if not (or .Values.machines (and .Values.api (or .Values.interface $nvme))) }}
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
