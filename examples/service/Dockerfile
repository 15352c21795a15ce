# Needs the package quorate in this directory; see README.md.
FROM node:26-bookworm-slim
WORKDIR /app
COPY package.json quorate-*.tgz ./
RUN npm install --ignore-scripts --no-audit --no-fund ./quorate-*.tgz
COPY main.js service.js ./
# A new named volume gets the owner of the directory that it covers.
RUN install --directory --owner=node --group=node --mode=0700 /data
ENV DATA_DIR=/data PATH=/app/node_modules/.bin:$PATH
USER 1000:1000
EXPOSE 8080
# Not `npm start`: the program itself has to get SIGTERM.
CMD ["node", "main.js"]
