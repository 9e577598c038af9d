# Any ready replica serves all requests.
apiVersion: v1
kind: Service
metadata:
  name: chorus-kafka
  labels:
    app.kubernetes.io/name: chorus
spec:
  selector:
    app.kubernetes.io/name: chorus
    app.kubernetes.io/component: replica
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
