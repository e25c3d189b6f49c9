{{- /*
A Secret is generated if it has its default name and does not exist. It is a hook, because Helm
neither deletes nor rolls back those: the nodes would reject a value that was replaced.
Without a cluster, preflight.yaml generates it.
*/}}
{{- if include "clade.online" . }}
{{- range $name, $key := include "clade.generatedSecrets" . | fromJson }}
{{- if not (lookup "v1" "Secret" $.Release.Namespace $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/resource-policy: keep
data:
  {{ $key }}: {{ randAlphaNum 44 | b64enc }}
{{- end }}
{{- end }}
{{- end }}
