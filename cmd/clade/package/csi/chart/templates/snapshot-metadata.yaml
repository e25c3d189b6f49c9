{{- if (.Values.snapshotMetadata).enabled }}
apiVersion: v1
kind: Service
metadata:
  name: snapshot-metadata
  namespace: {{ .Release.Namespace }}
spec:
  selector: {app: clade-csi-controller}
  ports:
    - {name: grpc, port: 50051}
---
apiVersion: cbt.storage.k8s.io/v1beta1
kind: SnapshotMetadataService
metadata:
  name: {{ .Values.driverName }}
spec:
  address: snapshot-metadata.{{ .Release.Namespace }}.svc:50051
  audience: {{ .Values.driverName }}
  caCert: {{ required "set snapshotMetadata.caCert" .Values.snapshotMetadata.caCert | b64enc }}
{{- end }}
