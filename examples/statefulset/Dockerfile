# docker build --tag visits:1 examples/statefulset
# Your own image would install the package with npm. Here `quorate` resolves to the package around the file.
FROM quorate:0.10.0
COPY app.ts /opt/quorate/app.ts
ENTRYPOINT ["node", "/opt/quorate/app.ts"]
