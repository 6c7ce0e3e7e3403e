# docker build --tag quorate:0.10.0 --file deploy/Dockerfile .
# A test builds and runs this file with buildah, not with Docker.
FROM node:24-slim AS build
WORKDIR /quorate
COPY . .
RUN npm ci
RUN npm prune --omit=dev --ignore-scripts

FROM node:24-slim
COPY --from=build /quorate/package.json /quorate/LICENSE /opt/quorate/
COPY --from=build /quorate/bin /opt/quorate/bin
COPY --from=build /quorate/dist/modules /opt/quorate/dist/modules
COPY --from=build /quorate/dist/program /opt/quorate/dist/program
COPY --from=build /quorate/dist/types /opt/quorate/dist/types
COPY --from=build /quorate/dist/web /opt/quorate/dist/web
COPY --from=build /quorate/docs /opt/quorate/docs
COPY --from=build /quorate/node_modules /opt/quorate/node_modules
RUN ln -s /opt/quorate/bin/quorate.js /usr/local/bin/quorate \
  && ln -s /opt/quorate/bin/etcd /usr/local/bin/etcd \
  && install --directory --owner=node --group=node --mode=0700 /data
ENV NODE_OPTIONS=--max-semi-space-size=32 QUORATE_DEFAULT_DATA_DIR=/data
# The user node. Kubernetes can check runAsNonRoot only for a number.
USER 1000:1000
VOLUME /data
EXPOSE 2379 2380
ENTRYPOINT ["quorate"]
CMD ["serve"]
