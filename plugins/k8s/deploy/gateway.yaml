# Two HTTP gateways for the nodes of zepto.yaml, at https://zepto-gateway:9800. They get no key of the
# cluster, only a certificate for that name:
#   kubectl create secret tls zepto-gateway --cert=gateway.crt --key=gateway.key
#   kubectl apply -f gateway.yaml
apiVersion: v1
kind: Service
metadata:
  name: zepto-gateway
  labels:
    app.kubernetes.io/name: zepto-gateway
spec:
  selector:
    app.kubernetes.io/name: zepto-gateway
  # Only the gateway of a stream knows the ids of its long positions.
  sessionAffinity: ClientIP
  ports:
    - name: https
      port: 9800
      targetPort: https
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: zepto-gateway
  labels:
    app.kubernetes.io/name: zepto-gateway
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: zepto-gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/name: zepto-gateway
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: gateway
          image: zepto:0.4.0
          command: ["zepto-host"]
          args:
            - gateway
            - --listen=[::]:9800
            - --at=zepto-0.zepto:9000
            - --at=zepto-1.zepto:9000
            - --at=zepto-2.zepto:9000
            - --tls-cert=/etc/zepto/tls/tls.crt
            - --tls-key=/etc/zepto/tls/tls.key
          ports:
            - name: https
              containerPort: 9800
          livenessProbe:
            httpGet:
              path: /healthz
              port: https
              scheme: HTTPS
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: https
              scheme: HTTPS
            periodSeconds: 5
            timeoutSeconds: 2
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
            # Eight writes of the largest size at a time.
            limits:
              memory: 3Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: tls
              mountPath: /etc/zepto/tls
              readOnly: true
            # A body in Parquet is read from a temporary file.
            - name: temporary
              mountPath: /tmp
      volumes:
        - name: tls
          secret:
            secretName: zepto-gateway
            defaultMode: 0440
        - name: temporary
          emptyDir: {}
